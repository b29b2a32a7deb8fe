/**
 * Tests that pools take turns on a GPU. One process is enough, because the locks are just as exclusive within
 * a process as between processes.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { lockGpu } from "../../../worker-sim/machine/locks.ts";

test.runIf(process.platform === "linux")(
  "a constantly busy pool doesn't starve another pool that is waiting for the GPU",
  async () => {
    const device = randomUUID();
    const busy = new AbortController();
    let turns = 0;
    const first = Promise.withResolvers<void>();
    const proofs = (async () => {
      while (!busy.signal.aborted) {
        const release = await lockGpu(device, new AbortController().signal);
        turns++;
        first.resolve();
        await sleep(300);
        release();
      }
    })();
    await first.promise;
    const release = await lockGpu(device, AbortSignal.timeout(10_000)).finally(() => busy.abort());
    release();
    await proofs;
    expect(turns).toBeLessThan(5);
  },
);
