/**
 * `npx node bench/exact-json.ts` measures what it costs to preserve the text of 1 MB of numbers in an operation,
 * relative to parsing them.
 */
import { canonicalJson } from "../src/router/util/digest.ts";
import { exactJson } from "../src/router/util/exact-json.ts";
import { lineOf } from "./figure.ts";

/**
 * Returns each function's minimum CPU time. The runs are interleaved, so that a busy machine slows them
 * equally.
 */
function cheapest(times: number, ...runs: readonly (() => unknown)[]): readonly number[] {
  const least = runs.map(() => Number.POSITIVE_INFINITY);
  for (let turn = 0; turn < times; turn++) {
    for (const [nth, run] of runs.entries()) {
      const before = process.threadCpuUsage();
      run();
      const { user, system } = process.threadCpuUsage(before);
      least[nth] = Math.min(least[nth] ?? 0, user + system);
    }
  }
  return least;
}

const text = `[1.0,${"0,".repeat(500_000)}0]`;
const body = { value: JSON.parse(text) as unknown, text };

function keep(): unknown {
  const exact = exactJson(body);
  return [exact.text(exact.value), exact.text(exact.value, canonicalJson)];
}

const samples = Array.from({ length: 5 }, () => {
  const [parsing = 0, keeping = 0] = cheapest(10, () => JSON.parse(text), keep);
  return keeping / parsing;
});
const name = "preserving 1 MB of numbers, relative to parsing them";
console.log(lineOf({ name, unit: "times", better: "lower", must: 20, samples }));
