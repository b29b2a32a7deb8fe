import { createClient } from "troika/client";

const client = createClient({ url: process.env.TROIKA_URL ?? "http://localhost:8080" });

// Many tasks in one request. An item that is refused has a problem instead of a task_id.
const { items } = await client.tasks.batch([
  { circuit: "preimage", input: { preimage: ["5", "6"] } },
  { circuit: "preimage", input: { preimage: ["5"] } },
]);
for (const item of items) {
  if ("problem" in item) {
    console.log(`item ${item.index} is refused: ${item.problem.detail}`);
    continue;
  }
  await client.tasks.cancel(item.task_id);
  // A cancelled, failed or expired task goes into the queue again.
  const { status } = await client.tasks.retry(item.task_id);
  console.log(`item ${item.index} is ${status}`);
}

// Write an event, and follow all events from the oldest one on. The stream has no end.
await client.events.append({ Critical: { BatchSubmitted: { items: items.length } } });
for await (const { event } of client.events.stream()) {
  console.log(event);
  break;
}
