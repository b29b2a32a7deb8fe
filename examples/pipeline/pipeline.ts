/** One pool calculates a witness, another proves from it, and Troika verifies the proof. */
import { fileURLToPath } from "node:url";
// In your project: "troika/client".
import { createClient, type StoredFile } from "../../src/client/index.ts";
import verifying_key from "../../src/proofs/preimage/verifying-key.json" with { type: "json" };

const { TROIKA_URL: url = "http://localhost:8080", TROIKA_TOKEN: token } = process.env;
const client = createClient({ url, ...(token && { token }) });

function upload(path: string): Promise<StoredFile> {
  return client.files.upload(fileURLToPath(new URL(path, import.meta.url)));
}

async function run(circuit: string, submission: object): ReturnType<typeof client.tasks.wait> {
  const { task_id } = await client.tasks.submit(circuit, submission);
  const task = await client.tasks.wait(task_id, { timeout_ms: 120_000 });
  if (task.status === "completed") return task;
  throw new Error(`task ${task_id} is ${task.status}: ${task.error ?? `does a pool serve ${circuit}?`}`);
}

// An operator does this once.
const wasm = await upload("../../worker-sim/circuits/preimage/preimage.wasm");
const zkey = await upload("../../worker-sim/circuits/preimage/preimage.zkey");
await client.circuits.put("pipeline-witness", { system: "external", artifacts: { wasm } });
await client.circuits.put("pipeline-proof", {
  system: "groth16",
  verifying_key,
  signals: [{ name: "digest" }, { name: "context", from: "input" }],
  artifacts: { wasm, zkey },
});

// Public signals are inline, and secrets are in a file.
const input = { context: "42" };
const first = await run("pipeline-witness", { input, files: { input: await upload("secret.json") } });
const witness = first.proof as StoredFile;
console.log(`witness ${witness.file_id} by ${first.worker_id}: ${witness.bytes} bytes, not verified`);

// The witness goes from pool to pool, and never to this program.
const second = await run("pipeline-proof", { input, files: { witness } });
console.log(`proof ${second.task_id} by ${second.worker_id}: digest ${second.public_inputs?.[0]}, verified`);

// A witness contains every secret.
await client.tasks.delete(first.task_id);
console.log("the task of the witness is deleted");
