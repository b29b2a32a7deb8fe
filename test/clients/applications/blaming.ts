/** Fails an order only if its input is at fault, and monitors the cluster by the codes of its findings. */
import { type ClientError, createClient } from "troika-client";

const client = createClient({ url: process.env.TROIKA_URL ?? "" });
const kindOf = (call: Promise<unknown>) =>
  call.then(
    () => "accepted",
    ({ kind }: ClientError) => kind,
  );

const input = { preimage: ["7", "8"] };
console.log("short input:", await kindOf(client.tasks.submit("preimage", { input: { preimage: ["7"] } })));
console.log("unknown circuit:", await kindOf(client.tasks.submit("preimages", { input })));
const unreachable = createClient({
  url: process.env.TROIKA_URL ?? "",
  fetch: () => Promise.reject(new TypeError("the network is down")),
  retry_for_ms: 0,
});
console.log("no network:", await kindOf(unreachable.tasks.submit("preimage", { input })));

await client.circuits.put("blaming", { system: "external" });
await client.circuits.pause("blaming");
const { findings, sees_all } = await client.overview();
console.log("sees all:", sees_all);
for (const { code, subject, urgent } of findings)
  if (subject === "blaming") console.log("finding:", code, urgent ? "urgent" : "not urgent");
