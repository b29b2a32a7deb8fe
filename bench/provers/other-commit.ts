// Compares end-to-end tasks in real pools with the commit in AGAINST, for a Groth16 or PLONK key without
// derived points.
//
// Cold performance is measured in fresh pools and includes process startup. Warm performance is measured
// after WARM_UP tasks.

import { basename } from "node:path";
import {
  type Contender,
  cpuMs,
  otherCheckout,
  printComparison,
  proveMany,
  ROUNDS,
  timeInterleaved,
} from "./compare.ts";
import { TASKS_PER_TURN, type TaskPaths, WARM_UP, withTaskPools } from "./whole-task.ts";

/** The kernel counts CPU time in 10 ms ticks, so each measurement must cover several short tasks. */
const LATER_TASKS_PER_TURN = 2 * TASKS_PER_TURN;

export async function compareWithOtherCommit(paths: TaskPaths): Promise<void> {
  const checkout = await otherCheckout();
  if (checkout === undefined) throw new Error("Set AGAINST to the commit to compare with.");
  const sides = [
    { name: "this-commit", options: {}, first_ms: [] as number[] },
    { name: "other-commit", options: { checkout }, first_ms: [] as number[] },
  ];
  const work = basename(paths.zkey);
  await withTaskPools(paths, async ({ addPool }) => {
    // The warm pools also download the key, which keeps the download out of the cold measurements below.
    const warm: Contender[] = [];
    for (const { name, options } of sides) {
      const pool = addPool(name, options);
      await proveMany(pool, WARM_UP);
      warm.push(pool);
    }
    printComparison(`${work}, later tasks`, warm, await timeInterleaved(warm, LATER_TASKS_PER_TURN));
    for (const { close } of warm) await close();

    for (let round = 0; round < ROUNDS; round++) {
      for (const { name, options, first_ms } of sides) {
        const pool = addPool(`${name}-${round}`, options);
        await proveMany(pool, TASKS_PER_TURN);
        first_ms.push(cpuMs(pool.pid));
        await pool.close();
      }
    }
    const times = sides.map(({ first_ms }) => first_ms);
    printComparison(`${work}, startup and ${TASKS_PER_TURN} tasks`, warm, times);
  });
}
