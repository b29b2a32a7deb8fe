// The entry point of a thread that recompiles the calculator at the path in `workerData`, and then exits.

import { readFileSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { parentPort, workerData } from "node:worker_threads";
import { type Recompiled, recompile } from "./recompile.ts";

export type RecompilerResponse = Recompiled | { readonly rejection: string };

/**
 * Recompiles the wasm, turning any error into a permanent rejection. Unlike reading the file, recompiling is
 * deterministic, so a retry wouldn't help.
 */
function respond(wasm: Uint8Array): RecompilerResponse {
  try {
    return recompile(wasm);
  } catch (error) {
    return { rejection: error instanceof Error ? error.message : String(error) };
  }
}

// Lower the thread's priority only on Linux. On other systems, the call would affect the entire process.
if (process.platform === "linux") setPriority(constants.priority.PRIORITY_LOW);
parentPort?.postMessage(respond(readFileSync(workerData)));
