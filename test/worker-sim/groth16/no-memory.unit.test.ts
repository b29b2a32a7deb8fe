// The system can refuse memory that the pool has reserved, as under `ulimit -v`. snarkjs needs more, so it must not repeat such a proof.

import { expect, onTestFinished, test, vi } from "vitest";
import { emptyWitness, readProvingKey } from "../../../worker-sim/prover/files/binary-files.ts";
import { loadChecked, proveBuiltIn } from "../../../worker-sim/prover/built-in/checked.ts";
import { Helpers } from "../../../worker-sim/prover/built-in/helpers.ts";
import { loadKey } from "../../../worker-sim/prover/groth16/key.ts";
import { circuitFiles } from "../../circuits/index.ts";

const { zkey } = circuitFiles("mul");
const header = await readProvingKey(zkey);
const key = await loadKey(zkey, header);
const LACKS_MEMORY = { code: "out-of-memory", fault: "machine", lacks: "memory", retryable: true };

/** Each shared buffer now asks for a petabyte, so the error is V8's own. */
function refuseMemory(): void {
  const huge = new Proxy(SharedArrayBuffer, { construct: (Real) => new Real(1e15) });
  vi.stubGlobal("SharedArrayBuffer", huge);
  onTestFinished(() => void vi.unstubAllGlobals());
}

test("a key that gets no memory is the machine's fault", async () => {
  refuseMemory();
  await expect(loadChecked(zkey, header)).rejects.toMatchObject(LACKS_MEMORY);
});

test("a proof that gets no memory is the machine's fault, and not that of its witness", async () => {
  const { link, end } = new Helpers(1).begin();
  onTestFinished(end);
  const witness = { ...header, file: emptyWitness(header), public_inputs: [] };
  refuseMemory();
  await expect(proveBuiltIn(key, witness, link)).rejects.toMatchObject(LACKS_MEMORY);
});
