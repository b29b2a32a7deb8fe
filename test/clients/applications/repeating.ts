/** Repeats an order after a crash, and reads back an amount that a double can't hold. */
import { createClient, ExactNumber } from "troika-client";

const { circuits, files, operations, tasks } = createClient({ url: process.env.TROIKA_URL ?? "" });
await circuits.put("repeating", { system: "external" });

async function order() {
  const data = await files.upload(new TextEncoder().encode("the same order"));
  return { data, ...(await tasks.submit("repeating", { input: {}, files: { data } })) };
}

const [first, again] = [await order(), await order()];
console.log("same task:", first.task_id === again.task_id);
console.log("own holds:", first.data.hold !== again.data.hold);

const unused = await files.upload(new TextEncoder().encode("the same order"));
await files.release(unused);
await files.release(unused);
console.log("contents:", new TextDecoder().decode(await files.bytes(first.data.file_id)));

const amount = new ExactNumber("1000000000000000001");
await operations.put("repeating-1", { type: "payment", payload: { amount } });
const { payload } = await operations.get("repeating-1");
console.log("amount:", String(Object(payload).amount));
