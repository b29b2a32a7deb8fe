// A thread that sums parts of another thread's proofs, or builds a table.

import { constants, setPriority } from "node:os";
import { parentPort } from "node:worker_threads";
import { collectAfter, collectWhenAsked } from "./garbage.ts";
import type { Request } from "./helpers.ts";
import { WORDS } from "./limbs.ts";
import { mclReady } from "./mcl.ts";
import { takeParts } from "./proof.ts";
import { buildTable } from "./sums.ts";

collectWhenAsked();
parentPort?.on("message", async (request: Request) => {
  await mclReady;
  if (request.type === "table") {
    // Only on Linux is the priority that of the thread.
    if (process.platform === "linux") setPriority(constants.priority.PRIORITY_LOW);
    parentPort?.postMessage(buildTable(request.bases, request.width));
    return;
  }
  for (const result of takeParts(request.work)) parentPort?.postMessage({ proof: request.proof, result });
  collectAfter((request.work.quotient.length + request.work.witness.length) / WORDS);
});
