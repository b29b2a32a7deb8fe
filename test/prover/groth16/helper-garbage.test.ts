// Tests that helper threads release the buffers of finished proofs, although they skip most collections.

import { setFlagsFromString } from "node:v8";
import { expect, onTestFinished, test, vi } from "vitest";
import {
  collectAfter,
  collectNow,
  GARBAGE_AGE_MAX_MS,
  SCALARS_MAX,
} from "../../../process/garbage-collection.ts";
import { SCALAR_WORDS } from "../../../prover/common/limbs.ts";
import { sharedArray } from "../../../prover/common/msm.ts";
import { isFinished } from "../../../prover/common/stages.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { createWork, msmSizesOf } from "../../../prover/groth16/proof.ts";
import { HelperGarbage } from "../../../prover/runtime/helper-garbage.ts";
import { Helpers, helpThrough } from "../../../prover/runtime/helpers.ts";
import { handleJob } from "../../../worker-sim/prover/thread/main.ts";
import { circuitFiles } from "../../circuits/index.ts";
import { seeded } from "../../proofs/random.ts";
import { eventually } from "../../support/eventually.ts";

// These tests terminate helper threads, so they need the same flag that threads.ts sets.
setFlagsFromString("--no-wasm-code-gc");
// V8 collects once a few seconds after a thread starts, which would hide a missing collection.
setFlagsFromString("--no-memory-reducer");

test("buffers that several helpers keep are counted once", () => {
  const [garbage, buffers] = [new HelperGarbage(), { scalars: 3 * SCALARS_MAX }];
  expect([1, 2, 3].map((helper) => garbage.keep(helper, buffers, 3))).toEqual([true, true, true]);
});

test("a helper must collect exactly when all helpers together keep too much", () => {
  const [garbage, random] = [new HelperGarbage(), seeded(1)];
  const proofs = Array.from({ length: 20 }, () => ({ scalars: random.below(2 * SCALARS_MAX) }));
  const helpers = Array.from({ length: 5 }, (): typeof proofs => []);
  for (let step = 0; step < 1_000; step++) {
    const [helper, buffers] = [random.pick(helpers), random.pick(proofs)];
    helper.push(buffers);
    const fits =
      [...new Set(helpers.flat())].reduce((sum, { scalars }) => sum + scalars, 0) <= 5 * SCALARS_MAX;
    expect(garbage.keep(helper, buffers, 5)).toBe(fits);
    if (fits) continue;
    garbage.release(helper);
    helper.length = 0;
  }
});

/** A witness of this size stands out in the statistics, but uses no physical memory. */
const WITNESS_BYTES = 1e9;

function isWitnessAlive(): boolean {
  collectNow();
  return process.memoryUsage().arrayBuffers >= WITNESS_BYTES;
}

/** Has a real helper compute a proof alone, with timers stopped. */
async function proveOnHelper(scalarCount: number): Promise<void> {
  const { zkey } = circuitFiles("mul");
  const key = await loadKey(zkey, await readProvingKey(zkey));
  const helpers = new Helpers(2);
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => {
    vi.useRealTimers();
    return helpers.close();
  });
  const witness = sharedArray(Uint32Array, WITNESS_BYTES / 4).fill(
    1,
    0,
    key.header.witness_size * SCALAR_WORDS,
  );
  const { progress, ...work } = createWork(key, witness, msmSizesOf(key, witness), 2);
  const { link, end } = helpers.begin();
  helpThrough(link).offer({ ...work, progress, threads_max: 2, scalar_count: scalarCount });
  await eventually("the proof to finish", () => isFinished(progress));
  expect(isWitnessAlive()).toBe(true);
  await end();
}

test("a helper releases a large proof's witness immediately", async () => {
  await proveOnHelper(SCALARS_MAX + 1);
  await eventually("the witness to be freed", () => !isWitnessAlive());
});

test("a helper releases a small proof's witness after a delay", async () => {
  await proveOnHelper(1);
  await eventually("the witness to be freed", () => {
    vi.runOnlyPendingTimers();
    return !isWitnessAlive();
  });
});

test("any other thread also collects a small proof's garbage after a delay", async () => {
  collectNow();
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const witness = new WeakRef(sharedArray(Uint32Array, SCALAR_WORDS));
  collectAfter(1);
  await new Promise(setImmediate);
  vi.advanceTimersByTime(GARBAGE_AGE_MAX_MS);
  expect(witness.deref()).toBeUndefined();
});

test("a proving thread schedules a collection even if the job ends before its proof", async () => {
  collectNow();
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const job = {
    circuit: "preimage",
    task_id: "task",
    input: {},
    operation: "write-witness",
    path: "",
  } as const;
  expect(await handleJob(job)).toMatchObject({ type: "failed", code: "invalid-input" });
  const secret = new WeakRef(sharedArray(Uint32Array, SCALAR_WORDS));
  await new Promise(setImmediate);
  vi.advanceTimersByTime(GARBAGE_AGE_MAX_MS);
  expect(secret.deref()).toBeUndefined();
});
