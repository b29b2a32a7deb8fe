/**
 * Expands placeholders such as `{input}` in commands, and checks that a circuit or task provides the files
 * that they refer to.
 */
import { hasResultFile } from "../../src/proofs/systems/catalog.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import { ProverError } from "../failures/prover-error.ts";
import type { RegisteredCircuit } from "../prover/downloads/registered-circuit.ts";
import { requireAllRead } from "../prover/downloads/unread-parts.ts";
import type { Command } from "./provers-file.ts";

const PLACEHOLDER = /\{((?:file:)?[a-z][a-z0-9_-]*)\}/g;
const TASK_FILE_PREFIX = "file:";
const COMMON_PLACEHOLDERS = ["input", "witness", "proof", "public", "directory", "task_id", "files"];

export function expandPlaceholders(text: string, values: Readonly<Record<string, string>>): string {
  return text.replaceAll(PLACEHOLDER, (whole, name: string) => values[name] ?? whole);
}

function namesIn(parts: readonly string[]): readonly string[] {
  return parts.flatMap((part) => Array.from(part.matchAll(PLACEHOLDER), ([, name = ""]) => name));
}

/**
 * Returns the placeholders that a command uses. `{job}` counts as `{input}` and `{files}`, unless the circuit
 * has a file called `job`.
 */
export function placeholdersOf(
  { run, job, check = [] }: Command,
  { artifacts }: RegisteredCircuit,
): readonly string[] {
  const names = namesIn([...run, job ?? "", ...check]);
  // A long-running program serves many tasks, so `{job}` in its arguments can only refer to a circuit file.
  if ("job" in artifacts || (job !== undefined && namesIn(run).includes("job"))) return names;
  return names.flatMap((name) => (name === "job" ? ["input", "files"] : name));
}

/** Like {@link placeholdersOf}, but leaves out the `check` command, because what it reads isn't proved. */
export function proverPlaceholdersOf(command: Command, circuit: RegisteredCircuit): readonly string[] {
  return placeholdersOf({ ...command, check: [] }, circuit);
}

export function taskFileValues(paths: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(paths).map(([name, path]) => [TASK_FILE_PREFIX + name, path]));
}

/** Returns the files that the command needs but the circuit doesn't provide. */
export function missingFiles(command: Command, circuit: RegisteredCircuit): readonly string[] {
  const { artifacts, system } = circuit;
  const names = placeholdersOf(command, circuit).filter((name) => !name.startsWith(TASK_FILE_PREFIX));
  const known = new Set([
    ...Object.keys(artifacts),
    ...COMMON_PLACEHOLDERS,
    ...(hasResultFile(system) ? ["output"] : []),
  ]);
  const needsWasm = names.includes("witness") && !circuit.witness_only && command.witness === undefined;
  return [...names, ...(needsWasm ? ["wasm"] : [])].filter((name) => !known.has(name));
}

/** Throws `ProverError` if the witness command uses a placeholder that this circuit doesn't provide. */
export function assertWitnessFiles(
  { witness = [] }: Pick<Command, "witness">,
  { artifacts }: RegisteredCircuit,
): void {
  const known = ["input", "witness", "directory", ...Object.keys(artifacts)];
  const unknown = namesIn(witness).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw new ProverError(
    "files-missing",
    `the witness command uses {${unknown}}, but this circuit provides only {${known.join("}, {")}}`,
  );
}

/**
 * Checks that a task's files match the ones that its command uses.
 *
 * @param seen The required files that earlier tasks have provided. This task's files are added to it.
 * @throws {ProverError} If a required file is missing, or if the command would ignore one of the task's files
 *   and prove the wrong input.
 */
export function checkTaskFiles(
  command: Command,
  circuit: RegisteredCircuit,
  job: ProofJob,
  seen: Set<string>,
): void {
  const { files = {} } = job;
  const names = placeholdersOf(command, circuit);
  const needed = names.flatMap((name) =>
    name.startsWith(TASK_FILE_PREFIX) ? name.slice(TASK_FILE_PREFIX.length) : [],
  );
  const missing = needed.filter((name) => !Object.hasOwn(files, name));
  for (const name of needed) if (!missing.includes(name)) seen.add(name);
  if (missing.length > 0) {
    const known = missing.find((name) => seen.has(name));
    const attached = Object.keys(files).join(", ");
    const has = attached ? `only ${attached}` : "no files";
    const message = `the command needs the file ${known ?? missing[0]}, but the task has ${has}`;
    if (known !== undefined) throw new ProverError("invalid-input", message);
    // No task has provided this file yet, so the cause may be a typo in this machine's provers file.
    const advice =
      "No task on this worker has had that file yet, so also check its spelling in the provers file.";
    throw new ProverError("files-missing", `${message}. ${advice}`, { fault: "task" });
  }
  const proverNames = proverPlaceholdersOf(command, circuit);
  // A check may have files of its own, but the file named `input` is what the task asks to prove.
  const isRead = (file: string): boolean =>
    (file === "input" ? proverNames : names).some(
      (name) => name === "files" || name === TASK_FILE_PREFIX + file,
    );
  const reader = {
    files: Object.keys(files).filter(isRead),
    input: proverNames.includes("input"),
    witness: proverNames.includes("witness"),
    // The provers file may be at fault, so this doesn't count against the task.
    refusal: (file: string) =>
      new ProverError(
        "files-missing",
        `the command doesn't use the task's file or parent ${file}. To accept it, add {file:${file}} or {files} to the command in the provers file`,
      ),
  };
  requireAllRead(reader, circuit, job);
}
