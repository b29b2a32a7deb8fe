import { createClient } from "troika/client";

const client = createClient({
  url: process.env.TROIKA_URL ?? "http://localhost:8080",
  token: process.env.TROIKA_TOKEN,
});

const { task_id } = await client.tasks.submit("preimage", { preimage: ["7", "8"] });
const task = await client.tasks.wait(task_id);
if (task.status !== "completed") throw new Error(`${task.status}: ${task.error}`);
console.log(task.proof, task.public_inputs);
