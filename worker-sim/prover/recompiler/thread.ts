// The entry point of a thread that recompiles the calculator at the path in `workerData`, and then exits.

import { readFileSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { parentPort, workerData } from "node:worker_threads";
import { Unrecognized } from "./decode.ts";
import { type Recompiled, recompile } from "./recompile.ts";

export type RecompilerResponse = Recompiled | "unrecognized";

function respond(wasm: string): RecompilerResponse {
  try {
    return recompile(readFileSync(wasm));
  } catch (error) {
    if (error instanceof Unrecognized) return "unrecognized";
    throw error;
  }
}

// On other systems, this would lower the priority of the entire process.
if (process.platform === "linux") setPriority(constants.priority.PRIORITY_LOW);
parentPort?.postMessage(respond(workerData));
