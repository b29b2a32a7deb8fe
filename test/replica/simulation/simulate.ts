/**
 * `npm run trial -- replicas [--from 1] [--to 1000] [--transcript]` simulates whole replicas, one cluster per
 * seed (see run.ts). It stops at the first seed that fails, unless `--keep-going` is given. `MUTATION` injects
 * one of the mutation faults.
 */
import { parseArgs } from "node:util";
import { installLoader } from "./loader.ts";

const { values } = parseArgs({
  options: {
    from: { type: "string", default: "1" },
    to: { type: "string" },
    "keep-going": { type: "boolean", default: false },
    transcript: { type: "boolean", default: false },
  },
});
const [from, to] = [Number(values.from), Number(values.to ?? values.from)];
if (!Number.isInteger(from) || !Number.isInteger(to) || to < from) {
  console.error("Usage: npm run trial -- replicas [--from 1] [--to 1000] [--transcript]");
  process.exit(2);
}

// Inject the fault first, because it quotes the source as it is written.
if (process.env.MUTATION) (await import("../../mutation/install.ts")).install(process.env.MUTATION);
installLoader();
const { Run } = await import("./run.ts");
const { Report } = await import("./report.ts");

const counts = new Map<string, number>();
let report = new Report(counts);
process.on("unhandledRejection", (error) => report.unexpected("a promise was rejected", error));

for (let seed = from; seed <= to; seed++) {
  report = new Report(counts);
  await new Run(seed, report).run();
  if (values.transcript) console.log(report.transcript.join("\n"));
  if (seed % 25 === 0) console.error(`Finished seed ${seed}.`);
  if (report.violation === undefined) continue;
  console.log(`Seed ${seed} failed: ${report.violation}`);
  console.log(`To replay it, run: npm run trial -- replicas --from ${seed} --transcript`);
  process.exitCode = 1;
  if (!values["keep-going"]) break;
}
console.log(JSON.stringify(Object.fromEntries([...counts].sort())));
