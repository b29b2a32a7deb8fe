/** Has 64 clients send the largest allowed requests to a mix of routes, in a 128 MB heap. */
import { BODY_BYTES_MAX, ITEM_BYTES_MAX } from "../../src/router/request/request-body.ts";
import { type Sent, underLoad } from "./limited-cluster.ts";

const CLIENTS = 64;

/** Returns JSON of almost `bytes` bytes, in which `build` has used its text `copies` times. */
function filled(bytes: number, copies: number, build: (text: string) => object): string {
  const free = bytes - JSON.stringify(build("")).length;
  return JSON.stringify(build("x".repeat(Math.floor(free / copies))));
}

function batchOf(path: string, count: number, item: (id: string, text: string) => object): Sent {
  const body = filled(BODY_BYTES_MAX, count, (text) => ({
    items: Array.from({ length: count }, () => item(crypto.randomUUID(), text)),
  }));
  return { method: "POST", path, body };
}

const operation = (payload: string) => ({ type: "large", ttl_ms: 5_000, payload });
const operationItem = (id: string, text: string) => ({ operation_id: id, ...operation(text) });
const taskItem = (id: string, text: string) => ({ circuit: "unproved", input: { input: { id, text } } });

const REQUESTS: readonly (() => Sent)[] = [
  () => batchOf("/api/v1/operations", 500, operationItem),
  () => batchOf("/api/v1/operations", 6, operationItem),
  () => batchOf("/api/v1/tasks/batch", 500, taskItem),
  () => batchOf("/api/v1/tasks/batch", 10, taskItem),
  () => ({
    method: "PUT",
    path: `/api/v1/operations/${crypto.randomUUID()}`,
    body: filled(ITEM_BYTES_MAX, 1, operation),
  }),
  () => ({
    method: "POST",
    path: "/api/v1/tasks/unproved",
    body: filled(ITEM_BYTES_MAX, 1, (text) => ({ input: { id: crypto.randomUUID(), text } })),
  }),
  () => ({
    method: "POST",
    path: "/events",
    body: filled(ITEM_BYTES_MAX, 1, (text) => ({ event: { Critical: { Large: { text } } } })),
  }),
  () => ({
    method: "POST",
    path: "/api/v1/proofs/verify",
    body: filled(BODY_BYTES_MAX, 1, (text) => ({ circuit: "merkle", proof: { text }, public_inputs: [] })),
  }),
];

/** Runs the trial, in which clients start new requests for `seconds`, and returns a summary. */
export async function largeBodies(seconds: number): Promise<string> {
  let requests = 0;
  const summary = await underLoad(async (sender) => {
    const began = Date.now();
    const sendAll = async (nth: number): Promise<void> => {
      const build = REQUESTS[nth % REQUESTS.length] as () => Sent;
      do {
        await sender.send({ ...build(), chunked: nth >= CLIENTS * 0.75 });
        requests++;
      } while (Date.now() - began < seconds * 1_000);
    };
    await Promise.all(Array.from({ length: CLIENTS }, (_, nth) => sendAll(nth)));
  });
  return `${requests} requests in ${summary}`;
}
