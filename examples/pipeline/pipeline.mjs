/** One pool calculates a witness, another proves from it, and Troika verifies the proof. */
import { fileURLToPath } from "node:url";
import { createClient } from "troika/client";

const { TROIKA_URL: url = "http://localhost:8080", TROIKA_TOKEN: token } = process.env;
const client = createClient({ url, token });
const upload = (path) => client.files.upload(fileURLToPath(new URL(path, import.meta.url)));

// Register the circuits, reusing the files and key of the built-in `preimage` circuit. An operator only needs
// to do this once.
const wasm = await upload("../../worker-sim/circuits/preimage/preimage.wasm");
const zkey = await upload("../../worker-sim/circuits/preimage/preimage.zkey");
const { verifying_key } = await client.circuits.get("preimage");
await client.circuits.put("pipeline-witness", { system: "external", artifacts: { wasm } });
await client.circuits.put("pipeline-proof", {
  system: "groth16",
  verifying_key,
  signals: [{ name: "digest" }, { name: "context", from: "input" }],
  artifacts: { wasm, zkey },
});

// Public signals are sent inline, and private inputs as a file. The witness passes from one pool to the other
// without this program downloading it.
const input = { context: "42" };
const first = await client.tasks.submit("pipeline-witness", {
  input,
  files: { input: await upload("secret.json") },
});
const second = await client.tasks.submit("pipeline-proof", { input, after: { witness: first.task_id } });
console.log(`submitted ${first.task_id} and ${second.task_id}; both finish without this program`);

const proof = await client.tasks.wait(second.task_id, { timeout_ms: 120_000 });
if (proof.status !== "completed")
  throw new Error(`task ${proof.task_id} is ${proof.status}: ${proof.error ?? proof.waiting.reason}`);
const witness = await client.tasks.get(first.task_id);
console.log(`witness by ${witness.worker_id}: ${witness.proof.bytes} bytes, not verified`);
console.log(`proof by ${proof.worker_id}: digest ${proof.public_inputs[0]}, verified`);

// Delete the witness, because it contains all the private inputs.
await client.tasks.delete(first.task_id);
console.log("deleted the witness task");
