// Tests allocation failures. The OS can deny memory that the pool has reserved, for example under
// `ulimit -v`. The pool must not fall back to snarkjs in that case, because snarkjs needs even more.

import { expect, onTestFinished, test, vi } from "vitest";
import { emptyWitness, readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { loadChecked, OutOfMemory, proveBuiltIn } from "../../../prover/runtime/checked.ts";
import { Helpers } from "../../../prover/runtime/helpers.ts";
import { circuitFiles } from "../../circuits/index.ts";

const { zkey } = circuitFiles("mul");
const header = await readProvingKey(zkey);
const key = await loadKey(zkey, header);

/** Makes every SharedArrayBuffer request a petabyte, so that V8 throws a real allocation error. */
function refuseMemory(): void {
  const huge = new Proxy(SharedArrayBuffer, { construct: (Real) => new Real(1e15) });
  vi.stubGlobal("SharedArrayBuffer", huge);
  onTestFinished(() => void vi.unstubAllGlobals());
}

test("an allocation failure while loading a key is blamed on the machine", async () => {
  refuseMemory();
  await expect(loadChecked(zkey, header)).rejects.toBeInstanceOf(OutOfMemory);
});

test("an allocation failure during a proof is blamed on the machine, not the witness", async () => {
  const { link, end } = new Helpers(1).begin();
  onTestFinished(end);
  const witness = { ...header, file: emptyWitness(header), public_inputs: [] };
  refuseMemory();
  await expect(proveBuiltIn(key, witness, link)).rejects.toBeInstanceOf(OutOfMemory);
});
