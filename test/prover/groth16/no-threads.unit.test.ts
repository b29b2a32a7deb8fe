// Tests the prover when no more threads can be started, as under systemd's TasksMax or a container's process
// limit. Node's Worker constructor throws synchronously in that case.

import { Worker } from "node:worker_threads";
import { expect, onTestFinished, test, vi } from "vitest";
import { SCALAR_WORDS } from "../../../prover/common/limbs.ts";
import { totalOf } from "../../../prover/common/msm-table.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { computeMsms, createWork, msmSizesOf } from "../../../prover/groth16/proof.ts";
import { Helpers, helpThrough } from "../../../prover/runtime/helpers.ts";
import { KeyCache } from "../../../prover/runtime/key-cache.ts";
import { circuitFiles } from "../../circuits/index.ts";

vi.mock("node:worker_threads", async (original) => ({
  ...(await original<object>()),
  Worker: vi.fn(
    class {
      constructor() {
        throw Object.assign(new Error("EAGAIN"), { code: "ERR_WORKER_INIT_FAILED" });
      }
    },
  ),
}));

const { zkey } = circuitFiles("bits");
const loaded = await loadKey(zkey, await readProvingKey(zkey));

test("a precomputation whose thread can't start doesn't crash the pool, and is retried later", async () => {
  const unhandled = vi.fn();
  process.on("unhandledRejection", unhandled);
  onTestFinished(() => void process.off("unhandledRejection", unhandled));
  const keys = new KeyCache(() => Infinity);
  for (let proof = 0; proof < 500; proof++) {
    const use = await keys.begin(zkey);
    await keys.load(use, async () => loaded);
    keys.count(zkey, Object.entries({ A: 1, B: 1, C: 1, H: 1_024 }));
    keys.end(use);
  }
  await new Promise(setImmediate);
  expect(vi.mocked(Worker).mock.calls.length).toBeGreaterThan(1);
  expect(unhandled).not.toHaveBeenCalled();
});

test("a proof whose helpers can't start does all the work itself", async () => {
  vi.mocked(Worker).mockClear();
  const witness = new Uint32Array(loaded.header.witness_size * SCALAR_WORDS).fill(1);
  const { link, end } = new Helpers(2).begin();
  onTestFinished(end);
  const help = helpThrough(link);
  // Request helpers before starting the proof. In this test, the proof blocks the main thread, which would
  // otherwise see the request only after all the work is done.
  help.offer(createWork(loaded, witness, msmSizesOf(loaded, witness), 2));
  await expect.poll(() => vi.mocked(Worker).mock.calls.length, { timeout: 60_000 }).toBeGreaterThan(0);
  const { msms } = computeMsms(loaded, witness, help);
  const alone = computeMsms(loaded, witness).msms;
  expect(totalOf(msms, 1, "A", "C", "H")).toEqual(totalOf(alone, 1, "A", "C", "H"));
  expect(totalOf(msms, 2, "B")).toEqual(totalOf(alone, 2, "B"));
});
