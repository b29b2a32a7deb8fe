// Measures what helper threads cost, by running the real threads of a large machine on this one. CPU time and
// memory carry over roughly, but elapsed time doesn't. Each round runs consecutive lone proofs in a new
// process.

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { lineOf, median } from "../figure.ts";
import { AVX2, checkouts, ROUNDS } from "./compare.ts";
import { fittedJob } from "./fitted-job.ts";
import type { Usage } from "./many-threads-process.ts";

export async function measureManyThreads(constraints: number, cores: number): Promise<void> {
  const program = fileURLToPath(new URL("many-threads-process.ts", import.meta.url));
  const sides = (await checkouts()).map((side) => ({ ...side, runs: [] as Usage[] }));
  for (let round = 0; round < ROUNDS; round++) {
    for (const { name, url, runs } of sides) {
      const order = JSON.stringify({ checkout: url, cores, avx2: AVX2, job: fittedJob(constraints) });
      const output = execFileSync(process.execPath, [program, order], { encoding: "utf8" });
      console.log(`# ${name}: ${output.trim()}`);
      runs.push(JSON.parse(output));
    }
  }
  function report(what: string, unit: string, pick: (usage: Usage) => number | undefined): void {
    for (const { name, runs } of sides) {
      const samples = runs.map((usage) => pick(usage) ?? Number.NaN);
      console.log(
        lineOf({ name: `threads for ${cores} cores, ${what}: ${name}`, unit, better: "lower", samples }),
      );
    }
  }
  report("main thread per warm proof", "ms", ({ mainMs }) => median(mainMs.slice(1)));
  report("CPU time of the first proof", "ms", ({ totalMs }) => totalMs[0]);
  report("CPU time of the sixth proof", "ms", ({ totalMs }) => totalMs[5]);
  report("peak memory", "MB", ({ peakMb }) => peakMb);
}
