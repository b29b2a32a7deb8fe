// Compares the CPU time per witness of a recompiled calculator, the original calculator and circom's C++
// calculator. Times include all threads, as well as process startup for the C++ calculator. Set AGAINST to
// run the original calculator with another commit's code. The run fails unless all witnesses are identical.

import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { otherCheckout, printComparison, ROUNDS } from "./compare.ts";
import type { Measurement } from "./witness-process.ts";

/** The first rounds are discarded, because V8 is still optimizing the code. */
const WARM_UP_ROUNDS = 2;

export async function compareWitnesses(wasm: string, input: string, native?: string): Promise<void> {
  const own = new URL("../..", import.meta.url);
  const other = (await otherCheckout()) ?? own;
  const directory = mkdtempSync(join(tmpdir(), "troika-bench-"));
  function start(name: string, checkout: URL, program: string) {
    const operands = [name, checkout.href, program, input, join(directory, "witness.wtns")];
    const child = fork(new URL("witness-process.ts", import.meta.url), operands);
    return { name, child, exit: once(child, "exit").then(() => []), times: [] as number[] };
  }
  const contenders = [start("recompiled", own, wasm), start("original", other, wasm)];
  if (native) contenders.push(start("C++", own, native));
  const hashes = new Set<string>();
  try {
    for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
      for (const { name, child, exit, times } of contenders) {
        child.send("go");
        const [turn]: Measurement[] = await Promise.race([once(child, "message"), exit]);
        if (turn === undefined) throw new Error(`The ${name} calculator failed.`);
        if (hashes.add(turn.sha256).size > 1) throw new Error("The witnesses differ.");
        if (round >= 0) times.push(turn.ms);
      }
    }
    printComparison(
      basename(wasm),
      contenders,
      contenders.map(({ times }) => times),
    );
  } finally {
    for (const { child } of contenders) child.kill();
    rmSync(directory, { recursive: true });
  }
}
