// A `job` program that stands in for a GPU prover. It takes a fixed time and almost no CPU, and responds with a
// proof that was made beforehand. When it exits, it writes the start and end of each of its proofs.
//
//     node bench/provers/stand-in.ts PROOF_MS RESPONSE.json TIMES.json

import { readFileSync, writeFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";

const [proofMs, responseFile = "", timesFile = ""] = process.argv.slice(2);
const response = `${readFileSync(responseFile, "utf8")}\n`;
const never = new Int32Array(new SharedArrayBuffer(4));
const times: (readonly [start: number, end: number])[] = [];
process.on("exit", () => writeFileSync(timesFile, JSON.stringify(times)));
process.on("SIGTERM", () => process.exit());

for await (const _ of createInterface({ input: process.stdin })) {
  const start = performance.now();
  Atomics.wait(never, 0, 0, Number(proofMs));
  times.push([start, performance.now()]);
  writeSync(1, response);
}
