/**
 * Tests when a pool with `IDLE_EXIT_MS` exits. Time is measured in calls to `isBusy`, which is polled every
 * 100 ms.
 */
import { expect, test } from "vitest";
import type { Spool } from "../../worker-sim/pool/delivery/spool.ts";
import { drainWhenIdle } from "../../worker-sim/pool/idle-exit.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";

type Spooled = Pick<Spool, "kept" | "redeliveries">;
const result = {
  worker_id: "w",
  lease_id: "t.1",
  task_id: "t",
  proof: {},
  public_inputs: [],
  duration_ms: 1,
};

async function looksUntilDrained(
  isBusy: (look: number, metrics: PoolMetrics, spool: Spooled) => boolean,
  firstPull = 0,
) {
  const metrics = new PoolMetrics();
  const spool: Spooled = { kept: new Map(), redeliveries: new Map() };
  let looks = 0;
  let drainedAt: number | undefined;
  await drainWhenIdle(
    {
      idle_exit_ms: 300,
      isBusy: () => isBusy(++looks, metrics, spool),
      metrics,
      spool,
      drain: () => {
        drainedAt = looks;
      },
      log: () => {},
      hasPulled: () => looks >= firstPull,
    },
    new AbortController().signal,
  );
  return drainedAt;
}

test.concurrent.each([
  ["taken", 6],
  ["failed", 4],
] as const)("only an accepted proof resets the idle timer (outcome: %s)", async (outcome, looks) => {
  const isBusy = (look: number, metrics: PoolMetrics) => {
    if (look === 3) metrics.ended(outcome);
    return look === 3;
  };
  expect(await looksUntilDrained(isBusy)).toBe(looks);
});

test.concurrent("the idle timer starts with the first pull response", async () => {
  expect(await looksUntilDrained(() => false, 5)).toBe(7);
});

test.concurrent("a pool keeps running until its spooled results are delivered", async () => {
  const looks = await looksUntilDrained((look, _, { kept, redeliveries }) => {
    if (look === 1) kept.set("t", result);
    if (look === 4) {
      kept.clear();
      redeliveries.set("t", { result: { ...result, foreign: false }, completed: Promise.resolve(true) });
    }
    if (look === 6) redeliveries.clear();
    return false;
  });
  expect(looks).toBe(6);
});
