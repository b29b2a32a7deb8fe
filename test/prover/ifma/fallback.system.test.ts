// Tests what happens after an invalid proof on the IFMA kernel. The real dispatcher runs its jobs in this thread,
// so that a test can damage the kernel's constants.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { groupOf } from "../../../prover/common/buckets.ts";
import { IFMA_BYTES, type IfmaProgram } from "../../../prover/common/ifma/field.ts";
import { switchIfma, usesIfma } from "../../../prover/common/ifma/switch.ts";
import { loadWitness } from "../../../prover/common/reading.ts";
import { sharedCode } from "../../../prover/common/shared-code.ts";
import { waitForParts } from "../../../prover/common/stages.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { type Groth16Key, loadKey } from "../../../prover/groth16/key.ts";
import { computeMsms } from "../../../prover/groth16/proof.ts";
import { Helpers } from "../../../prover/runtime/helpers.ts";
import type { LoadedKey } from "../../../prover/runtime/protocols.ts";
import { createDispatcher } from "../../../worker-sim/prover/dispatch/dispatch.ts";
import { witnessOf } from "../../../worker-sim/prover/thread/job-witness.ts";
import { handleJob } from "../../../worker-sim/prover/thread/main.ts";
import type { ProvingJob } from "../../../worker-sim/prover/thread-job.ts";
import { CIRCUITS, circuitFiles } from "../../circuits/index.ts";
import { directory } from "../groth16/changed-keys.ts";
import { startPausedProof, unblindedProof, withPrecomputations } from "../groth16/on-threads.ts";
import { CAN_RUN_IFMA } from "./interpreter.ts";

beforeEach(({ skip }) => {
  skip(!CAN_RUN_IFMA, "the IFMA kernel needs x64 Linux");
  switchIfma(true);
});
afterEach(() => switchIfma(false));

const job = { circuit: "mul", task_id: "task", input: CIRCUITS.mul.input, files: circuitFiles("mul") };

/** Returns a function that runs a job, and lists what happened. */
function open(changeKey = (key: LoadedKey) => key) {
  const events: string[] = [];
  const helpers = new Helpers(1);
  const finished = Promise.withResolvers<{ type: "done" }>();
  const dispatcher = createDispatcher(
    async (order) => {
      // This job only keeps its key in use, as the other proofs of a busy pool do.
      if (order.operation === "write-signals") return finished.promise;
      const poolUsesIfma = usesIfma();
      const { link, end } = helpers.begin();
      const request = { ...order, cores: 1, helpers: link };
      const response = await handleJob(request);
      events.push(`${order.operation}${usesIfma() ? " on IFMA" : ""}`);
      switchIfma(poolUsesIfma);
      await end();
      return response.type === "loaded" ? { ...response, key: changeKey(response.key) } : response;
    },
    { onIfmaFault: () => events.push("IFMA fault"), onFault: () => events.push("fault") },
  );
  const other = dispatcher.assist({ ...job, operation: "write-signals", path: "unused", order: 7n });
  onTestFinished(async () => {
    finished.resolve({ type: "done" });
    await other;
    await dispatcher.close();
  });
  return async (order: ProvingJob) => {
    const outcome = await dispatcher.run(order).then(
      ({ type }) => type,
      ({ code }) => code,
    );
    return [...events.splice(0), outcome];
  };
}

test("the WebAssembly delivers a valid proof, and replaces a faulty kernel", async () => {
  const run = open();
  expect(await run(job)).toEqual(["load-key", "prove-built-in on IFMA", "proved"]);
  const { layout } = sharedCode()["curve bn128"] as { layout: { ifma: number } };
  const constants = groupOf("bn128", 1).doubles.subarray(layout.ifma / 8, (layout.ifma + IFMA_BYTES) / 8);
  const saved = constants.slice();
  onTestFinished(() => constants.set(saved));
  constants.fill(1);
  expect(await run(job)).toEqual(["prove-built-in on IFMA", "prove-built-in", "IFMA fault", "proved"]);
  expect(await run(job)).toEqual(["prove-built-in", "proved"]);
});

test.for([false, true])(
  "miscalculated points reach no later proof (mismatched: %s)",
  async (isMismatched) => {
    let isFirst = true;
    const run = open((loaded) => {
      if (!isFirst) return loaded;
      isFirst = false;
      const key = withPrecomputations(loaded as Groth16Key);
      key.bases.H.precomputation?.points.reverse();
      return key;
    });
    expect(await run({ ...job, diagnosis: { is_mismatched: isMismatched, is_key_suspect: false } })).toEqual([
      "load-key",
      "prove-built-in on IFMA",
      "prove-built-in",
      "IFMA fault",
      "proved",
    ]);
    expect(await run(job)).toEqual(["prove-built-in", "proved"]);
  },
);

test("a wrong witness leaves the kernel on, and is blamed only after the WebAssembly has run", async () => {
  const run = open();
  const witness = join(directory, "wrong.wtns");
  const file = Buffer.from((await witnessOf(job)).file);
  writeFileSync(witness, file.fill(99, file.length - 32, file.length - 31));
  const wrong = { ...job, input: undefined, task_files: { witness } };
  expect(await run(wrong)).toEqual([
    "load-key",
    "prove-built-in on IFMA",
    "prove-built-in",
    "prove-with-snarkjs",
    "no-proof",
  ]);
  expect(await run(wrong)).toEqual(["prove-built-in on IFMA", "prove-built-in", "no-proof"]);
  expect(await run({ ...job, task_id: "other" })).toEqual(["prove-built-in on IFMA", "proved"]);
});

test("helpers use the same kernel as the proof that they join", async () => {
  const files = circuitFiles("bits");
  const key = await loadKey(files.zkey, await readProvingKey(files.zkey));
  const { file } = await witnessOf({ ...job, circuit: "bits", input: CIRCUITS.bits.input, files });
  const witness = await loadWitness(file, key.header);
  computeMsms(key, witness);
  // This thread has loaded its constants already, so only a helper's kernel gets the damaged ones.
  const { program } = sharedCode()["ifma curve bn128"] as { program: IfmaProgram };
  const saved = structuredClone(program.constants);
  onTestFinished(() => void Object.assign(program, { constants: saved }));
  for (const values of program.constants.values()) values.fill(1n);
  const helpers = new Helpers(2);
  onTestFinished(() => helpers.close());
  async function proveOnHelper(ifma: boolean): Promise<boolean> {
    switchIfma(ifma);
    const { work, joinedBy, release, finish, end } = startPausedProof(helpers, key, witness, 2);
    await joinedBy(1);
    release();
    const hasFinished = waitForParts(work.progress, work.progress.parts);
    const proof = hasFinished && finish();
    await end();
    return proof === expected;
  }
  const expected = await unblindedProof(key, witness, 1);
  expect([await proveOnHelper(false), await proveOnHelper(true)]).toEqual([true, false]);
});
