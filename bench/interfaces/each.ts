/** Runs `submit --each`, against a short script. Both times include starting Node. */
import { strictEqual } from "node:assert";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { newIdentity } from "../../src/client/sealed.ts";
import { completeTasks, RECORDED_CIRCUIT, recordedInput } from "../../test/support/recorded-prover.ts";
import type { Job } from "./each-script.ts";
import { seededBytes } from "./inputs.ts";
import { changeAll } from "./many-tasks.ts";
import type { Row } from "./row.ts";
import type { Stage } from "./stage.ts";
import { localFile } from "./transfers.ts";

/** The results are proofs, except for `results`, whose circuit returns files. */
type Kind = "plain" | "sealed" | "shared" | "results";

const SCRIPT = join(import.meta.dirname, "each-script.ts");
const TARGETS = { plain: 1.5, sealed: 2, shared: 2, results: 1.5 };
const randomName = (): string => `each-${seededBytes(4).toString("hex")}`;

/** Registers a circuit and writes its inputs. Returns the script's job, and the same job as CLI arguments. */
async function newJob(stage: Stage, kind: Kind, size: number) {
  const circuit = randomName();
  await stage.direct.circuits.put(circuit, kind === "results" ? { system: "external" } : RECORDED_CIRCUIT);
  stage.defer(async () => {
    for (const action of ["cancel", "delete"] as const) await changeAll(stage.direct, action, circuit);
  });
  const each = join(stage.directory, `${circuit}.jsonl`);
  const line = () => JSON.stringify(recordedInput(seededBytes(16).toString("hex")));
  writeFileSync(each, Array.from({ length: size }, line).join("\n"));
  const file = kind === "shared" ? localFile(stage, seededBytes(1e6)) : undefined;
  const recipient = kind === "sealed" ? (await newIdentity()).recipient : undefined;
  const sealing = recipient === undefined ? undefined : { recipient, result_to: recipient, public: ["p"] };
  const args = ["submit", circuit, "--each", each];
  if (file) args.push("--file", `shared=${file}`);
  if (recipient) args.push("--seal", recipient, "--public", "p");
  return { job: { circuit, each, file, sealing } satisfies Job, args };
}

const script = (stage: Stage, job: Job) => stage.run(process.execPath, SCRIPT, JSON.stringify(job));

const submitRow = (kind: Kind): Row => ({
  name: `each-submit-${kind}`,
  against: "the time of a script with batch",
  small: 300,
  isExtra: kind !== "plain",
  unit: "inputs",
  target: TARGETS[kind],
  mainLink: "80ms",
  async prepare(stage, size) {
    async function msOf(side: "ours" | "baseline"): Promise<number> {
      const { job, args } = await newJob(stage, kind, size);
      const flags = ["--no-wait", "--out", randomName()];
      const { ms } = await (side === "ours" ? stage.troika(...args, ...flags) : script(stage, job));
      const filter = { circuit: job.circuit };
      strictEqual((await stage.direct.tasks.bulk({ action: "cancel", filter, dry_run: true })).matched, size);
      return ms;
    }
    return { ours: () => msOf("ours"), baseline: () => msOf("baseline") };
  },
});

/** The tasks have already completed, so that proving doesn't count. Both sides find them by submitting again. */
const saveRow = (kind: Kind): Row => ({
  name: `each-save-${kind}`,
  against: "the time of a script with batch and waitMany",
  small: kind === "results" ? 40 : 100,
  isExtra: kind === "results",
  unit: "inputs",
  target: TARGETS[kind],
  mainLink: "80ms",
  async prepare(stage, size) {
    const { job, args } = await newJob(stage, kind, size);
    await stage.troika(...args, "--no-wait", "--out", "first");
    const recipients = job.sealing ? [job.sealing.recipient] : [];
    await completeTasks(stage.direct, { name: job.circuit, count: size, recipients });
    const records = join(stage.directory, "first.troika-each");
    const sealing = job.sealing && {
      ...job.sealing,
      duplicate_secret: readFileSync(join(records, "duplicate-secret", "key"), "utf8"),
    };
    async function msOf(side: "ours" | "baseline"): Promise<number> {
      const out = join(stage.directory, randomName());
      cpSync(records, `${out}.troika-each`, { recursive: true });
      const { ms } = await (side === "ours"
        ? stage.troika(...args, "--out", out, "--timeout", "120")
        : script(stage, { ...job, sealing, out }));
      strictEqual(readdirSync(out).length, size);
      return ms;
    }
    return { ours: () => msOf("ours"), baseline: () => msOf("baseline") };
  },
});

export const EACH_ROWS: readonly Row[] = [
  ...(["plain", "sealed", "shared"] as const).map(submitRow),
  ...(["plain", "sealed", "shared", "results"] as const).map(saveRow),
];
