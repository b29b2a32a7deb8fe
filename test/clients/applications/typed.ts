/** Uses the types for inputs and proofs, also through a wrapper. */
import {
  type BatchTask,
  createClient,
  type Groth16Proof,
  type TaskCalls,
  type TaskRequest,
} from "troika-client";

interface Input {
  readonly preimage: readonly string[];
}

const client = createClient({ url: process.env.TROIKA_URL ?? "" });
const tasks: TaskCalls = {
  ...client.tasks,
  wait: <Proof>(id: string) => client.tasks.wait<Proof>(id, { timeout_ms: 120_000 }),
};

const request: TaskRequest<Input> = { input: { preimage: ["1000", "1"] }, priority: null };
const { task_id } = await tasks.submit<Input>("preimage", request);
const task: Awaited<ReturnType<typeof tasks.wait<Groth16Proof>>> = await tasks.wait<Groth16Proof>(task_id);
if (task.status === "completed") console.log("wait:", task.proof.pi_a.length, task.public_inputs.length > 0);
console.log("get:", (await tasks.get<Groth16Proof>(task_id)).proof?.protocol);
console.log("proof:", (await tasks.proof<Groth16Proof>(task_id)).curve);

const item: BatchTask<Input> = { circuit: "preimage", input: { preimage: ["1000", "2"] }, tags: null };
const { items } = await tasks.batch<Input>([item]);
const ids = items.flatMap((result) => ("task_id" in result ? [result.task_id] : []));
for await (const ended of tasks.waitMany<Groth16Proof>(ids))
  if (ended.status === "completed") console.log("waitMany:", ended.proof.protocol);

// @ts-expect-error The input has the wrong field.
export const wrong = () => tasks.submit<Input>("preimage", { input: { image: [] } });
