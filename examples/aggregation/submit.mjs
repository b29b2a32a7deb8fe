/**
 * Submits a tree of range and aggregation tasks, followed by a verification task. Prints the ID of that last
 * task, and exits without waiting.
 */
import { createClient } from "troika/client";

const { TROIKA_URL: url = "http://localhost:8080", TROIKA_TOKEN: token } = process.env;
const client = createClient({ url, token });
const RANGES = 4;
const RANGE_LENGTH = 250;
const FAN_IN = 2;

// Register the circuits. An operator only needs to do this once.
for (const name of ["sum-range", "sum-aggregate", "sum-verify"])
  await client.circuits.put(name, { system: "external" });

async function submit(circuit, task) {
  const { task_id } = await client.tasks.submit(circuit, { ...task, tags: ["sum"] });
  return task_id;
}

let level = [];
for (let nth = 0; nth < RANGES; nth++) {
  const input = { from: nth * RANGE_LENGTH, to: (nth + 1) * RANGE_LENGTH };
  level.push(await submit("sum-range", { input }));
}

while (level.length > 1) {
  const above = [];
  for (let at = 0; at < level.length; at += FAN_IN) {
    const parts = level.slice(at, at + FAN_IN).map((taskId, nth) => [`part-${nth}`, taskId]);
    above.push(await submit("sum-aggregate", { after: Object.fromEntries(parts) }));
  }
  level = above;
}

// The verifier gets the statement from the submitter, and only the proof from the provers.
const input = { from: 0, to: RANGES * RANGE_LENGTH };
console.log(await submit("sum-verify", { input, after: { proof: level[0] }, max_attempts: 1 }));
