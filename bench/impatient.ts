/**
 * Clients that give up after 1 to 20 ms and ask again at once, beside patient ones: how many writes a second do the patient
 * clients get while it goes on, and in seconds 2 to 6 afterwards, compared with before?
 *
 * `node bench/impatient.ts`
 */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { httpTo } from "../test/support/generator.ts";
import { startTroika } from "../test/support/troika.ts";
import type { Counts } from "./impatient-clients.ts";

const PATIENT = 16;
const IMPATIENT = 16;
const EVENT = { event: { Critical: { Noted: { at: 1 } } } };

const troika = await startTroika();
const http = httpTo(troika.url, PATIENT);
let committed = 0;
let going = true;

async function patient(): Promise<void> {
  while (going) {
    await http.post("/events", EVENT).then(
      () => committed++,
      () => undefined,
    );
  }
}

async function perSecond(seconds: number): Promise<number> {
  const before = committed;
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  return (committed - before) / seconds;
}

const clients = Array.from({ length: PATIENT }, patient);
await perSecond(2);
const alone = await perSecond(4);
const others = new Worker(new URL("impatient-clients.ts", import.meta.url), {
  workerData: { url: troika.url, clients: IMPATIENT, body: JSON.stringify(EVENT) },
});
await perSecond(1);
const beside = await perSecond(5);
others.postMessage("stop");
const [{ asked, answered }] = (await once(others, "message")) as [Counts];
await perSecond(1);
const after = await perSecond(4);
going = false;
await Promise.all(clients);
await http.close();
const status = (await (await fetch(`${troika.url}/status`)).json()) as { readonly event_count: number };
await troika.close();
const share = (count: number): string => `${Math.round(count)}/s, ${Math.round((100 * count) / alone)} %`;
console.log(`patient clients alone         ${share(alone)}`);
console.log(
  `beside ${IMPATIENT} that give up        ${share(beside)} (they asked ${Math.round(asked / 6)} times a second and waited for ${Math.round(answered / 6)} answers)`,
);
console.log(`in seconds 2 to 6 afterwards  ${share(after)}`);
console.log(`${status.event_count - committed - answered} of ${asked} given up were in the log already`);
