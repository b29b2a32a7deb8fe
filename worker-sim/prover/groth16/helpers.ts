// The threads that help one proving thread with a lone proof. They are its children, so they have its priority, and end with it.

import { EventEmitter, once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Help, PartialSum, Work } from "./proof.ts";
import type { Bases } from "./sums.ts";

/** A helper answers with each part that it has summed, or with the table. */
export type Request =
  | { readonly type: "sums"; readonly proof: number; readonly work: Work }
  | { readonly type: "table"; readonly bases: Bases; readonly width: number };

/** Returns undefined if the system refuses another thread. No proof needs a helper. */
export function startHelper(): Worker | undefined {
  try {
    return new Worker(new URL(import.meta.url.replace(/helpers(?=\.[jt]s$)/, "helper")));
  } catch {
    return undefined;
  }
}

const helpers = new Set<Worker>();
const events = new EventEmitter();
/** A thread makes one proof at a time. Results for an earlier one, which has failed, are dropped. */
let current = { proof: 0, results: [] as PartialSum[], has_failed: false };

function addHelper(): void {
  const helper = startHelper();
  if (helper === undefined) return;
  helpers.add(helper);
  helper.on("message", ({ proof, result }: { proof: number; result: PartialSum }) => {
    if (proof === current.proof) current.results.push(result);
    events.emit("change");
  });
  // The error is dropped, because it could quote a secret. The exit follows it.
  helper.on("error", () => {});
  helper.on("exit", () => {
    helpers.delete(helper);
    current.has_failed = true;
    events.emit("change");
  });
  helper.unref();
}

export const help: Help = (work, count) => {
  current = { proof: current.proof + 1, results: [], has_failed: false };
  for (let missing = count - helpers.size; missing > 0; missing--) addHelper();
  const chosen = [...helpers].slice(0, count);
  for (const helper of chosen)
    helper.postMessage({ type: "sums", proof: current.proof, work } satisfies Request);
  return async (expected) => {
    for (const helper of chosen) helper.ref();
    while (current.results.length < expected && !current.has_failed) await once(events, "change");
    for (const helper of chosen) helper.unref();
    if (current.results.length < expected) throw new Error("a helper has ended");
    return current.results.splice(0);
  };
};
