/**
 * Sets the CPU affinity of a native prover with `taskset`, to limit it to `size` cores. Each program gets the
 * least used cores.
 */

import { spawnSync } from "node:child_process";

/** Calls `use` with the arguments that must precede the program's command line. */
export type CoreSets = <Result>(use: (prefix: readonly string[]) => Promise<Result>) => Promise<Result>;

/**
 * Creates an allocator for sets of `size` cores. Returns undefined if `taskset`, a Linux tool, is
 * unavailable.
 */
export function openCoreSets(size: number): CoreSets | undefined {
  // The output ends with a mask of the cores that this process may use.
  const { stdout } = spawnSync("taskset", ["-p", String(process.pid)], { encoding: "utf8" });
  const [, mask] = /: ([0-9a-f,]+)$/m.exec(stdout ?? "") ?? [];
  if (mask === undefined) return undefined;
  const bits = [...BigInt(`0x${mask.replaceAll(",", "")}`).toString(2)].reverse();
  const cores = bits.flatMap((bit, id) => (bit === "1" ? { id, users: 0 } : []));
  return async (use) => {
    // Ties are broken at random, so that several pools on one machine do not all choose the same cores.
    const ranked = cores.map((core) => ({ core, rank: core.users + Math.random() }));
    const chosen = ranked.sort((a, b) => a.rank - b.rank).slice(0, size);
    for (const { core } of chosen) core.users++;
    try {
      return await use(["taskset", "-c", chosen.map(({ core }) => core.id).join()]);
    } finally {
      for (const { core } of chosen) core.users--;
    }
  };
}
