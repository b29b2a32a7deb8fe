/**
 * `npm run mutate [-- --only ID,ID] [--seeds N]` injects each fault in turn, and fails unless the fault's
 * designated test catches it. With `--seeds`, it also runs the simulator with each fault, for information
 * only.
 */
import { parseArgs } from "node:util";
import { attempt, CONCURRENCY, checkBaseline, found } from "./attempts.ts";
import { mutationNamed, mutations } from "./faults/index.ts";
import type { Mutation } from "./mutation.ts";
import { lineOf, type Row } from "./table.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    seeds: { type: "string", default: "0" },
  },
});
const seeds = Number(values.seeds);
if (!Number.isInteger(seeds) || seeds < 0) {
  console.error("npm run mutate [-- --only ID,ID] [--seeds N]");
  process.exit(2);
}
const chosen = values.only === undefined ? mutations : values.only.split(",").map(mutationNamed);

const complaints = await checkBaseline(chosen.map(({ killer }) => killer));
if (complaints.length > 0) {
  console.error(`The code without any fault:\n${complaints.join("\n")}`);
  process.exit(1);
}

async function rowOf(mutation: Mutation): Promise<Row> {
  const began = performance.now();
  const outcome = await attempt(mutation);
  const seconds = (performance.now() - began) / 1_000;
  const row: Row = { mutation, attempt: outcome, seconds };
  if (seeds === 0) return row;
  return { ...row, finding: await found(seeds, mutation) };
}

const waiting = [...chosen];
const rows = new Map<Mutation, Row>();
async function work(): Promise<void> {
  for (let mutation = waiting.shift(); mutation !== undefined; mutation = waiting.shift()) {
    const row = await rowOf(mutation);
    rows.set(mutation, row);
    console.log(lineOf(row));
  }
}
await Promise.all(Array.from({ length: CONCURRENCY }, work));

const inOrder = chosen.flatMap((mutation) => rows.get(mutation) ?? []);
const left = inOrder.filter(({ attempt: { type } }) => type !== "killed");
console.log(`${inOrder.length - left.length} of ${inOrder.length} faults were found`);
for (const { mutation, attempt: outcome } of left) {
  const { killer } = mutation;
  const by = killer.type === "test" ? `${killer.file}, "${killer.title}"` : `${killer.seeds} seeds`;
  console.log(`${outcome.type}: ${mutation.id}, should be found by ${by}`);
}
process.exitCode = left.length === 0 ? 0 : 1;
