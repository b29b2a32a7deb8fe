/** Keeps a program that starts a thread for each core to fewer cores, with `taskset`. Programs that run together get different ones. */

import { spawnSync } from "node:child_process";

export interface CoreSets {
  /** Calls `use` with the words that go before the program. */
  within<Result>(use: (prefix: readonly string[]) => Promise<Result>): Promise<Result>;
}

/** Returns undefined without `taskset`, which only Linux has. */
export function openCoreSets(size: number): CoreSets | undefined {
  // The answer ends with a mask of the cores that this process may use.
  const { stdout } = spawnSync("taskset", ["-p", String(process.pid)], { encoding: "utf8" });
  const [, mask] = /: ([0-9a-f,]+)$/m.exec(stdout ?? "") ?? [];
  if (mask === undefined) return undefined;
  const bits = [...BigInt(`0x${mask.replaceAll(",", "")}`).toString(2)].reverse();
  const cores = bits.flatMap((bit, id) => (bit === "1" ? { id, users: 0 } : []));
  return {
    async within(use) {
      // Ties are broken by chance, because other pools on this machine choose too.
      const ranked = cores.map((core) => ({ core, rank: core.users + Math.random() }));
      const chosen = ranked.sort((a, b) => a.rank - b.rank).slice(0, size);
      for (const { core } of chosen) core.users++;
      try {
        return await use(["taskset", "-c", chosen.map(({ core }) => core.id).join()]);
      } finally {
        for (const { core } of chosen) core.users--;
      }
    },
  };
}
