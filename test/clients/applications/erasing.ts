/** Recognizes a repeated order, seals another to a post-quantum key, books what has finished, and erases the user. */
import { generateHybridIdentity } from "age-encryption";
import { createClient } from "troika-client";
import { fingerprint, parseIdentities, seal, sealFile } from "troika-client/sealed";

const client = createClient({ url: process.env.TROIKA_URL ?? "" });
const tag = "u-4821";
await client.circuits.put("erasing", { system: "external" });

// Applications store fingerprints, so this value must never change.
const secret = "0123456789abcdef".repeat(4);
const stored = await fingerprint({ p: "7", s: "11" }, secret);
console.log("fingerprint:", stored);
console.log("same order:", stored === (await fingerprint({ s: 11n, p: "7" }, secret)));
console.log("other order:", stored === (await fingerprint({ p: "7", s: "13" }, secret)));

/** No pool has this key, so the task stays pending. */
async function submitSealed() {
  const [recipient = ""] = (await parseIdentities(await generateHybridIdentity())).keys();
  console.log("recipient:", recipient.slice(0, 7));
  await using trace = await sealFile(new Blob(["the user's trace"]));
  const request = { input: { block: 7 }, files: { data: await trace.upload(client) }, tags: [tag] };
  return await client.tasks.submit("erasing", await seal("erasing", request, { recipient, result_to: recipient }));
}

const proved = await client.tasks.submit("factors", { input: { p: "7", s: "11" }, tags: [tag] });
const waiting = await submitSealed();
const finished = async () =>
  (await client.tasks.finished([proved.task_id, waiting.task_id])).map(({ status }) => status).join();

await client.tasks.wait(proved.task_id);
console.log("finished:", await finished());
await client.tasks.erase(tag);
console.log("erased:", await finished());
