/** The names in braces that a command uses, and whether a circuit and a task have what they stand for. */
import { factsOf, hasResultFile, isVerified } from "../../src/proofs/systems/catalog.ts";
import { ProverError } from "../failures/prover-error.ts";
import type { RegisteredCircuit } from "../prover/downloads/registered-circuit.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import type { Command } from "./provers-file.ts";

const PLACEHOLDER = /\{((?:file:)?[a-z][a-z0-9_-]*)\}/g;
const OF_TASK = "file:";
const ALWAYS = ["input", "witness", "proof", "public", "directory", "task_id", "files"];

export function filled(text: string, values: Readonly<Record<string, string>>): string {
  return text.replaceAll(PLACEHOLDER, (whole, name: string) => values[name] ?? whole);
}

function namesIn(parts: readonly string[]): readonly string[] {
  return parts.flatMap((part) => Array.from(part.matchAll(PLACEHOLDER), ([, name = ""]) => name));
}

/** `{job}` counts as `{input}` and `{files}`, unless the circuit has a file of that name. */
export function placeholdersOf(
  { run, job, check = [] }: Command,
  { artifacts }: RegisteredCircuit,
): readonly string[] {
  const names = namesIn([...run, job ?? "", ...check]);
  // A resident program outlives the task that its arguments would describe.
  if ("job" in artifacts || (job !== undefined && namesIn(run).includes("job"))) return names;
  return names.flatMap((name) => (name === "job" ? ["input", "files"] : name));
}

export function taskFileValues(paths: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(paths).map(([name, path]) => [OF_TASK + name, path]));
}

/** Returns the files that the command needs and the circuit lacks. */
export function missingFiles(command: Command, circuit: RegisteredCircuit): readonly string[] {
  const { artifacts, system } = circuit;
  const names = placeholdersOf(command, circuit).filter((name) => !name.startsWith(OF_TASK));
  const known = new Set([...Object.keys(artifacts), ...ALWAYS, ...(hasResultFile(system) ? ["output"] : [])]);
  const needs_wasm = names.includes("witness") && !circuit.witness_only && command.witness === undefined;
  return [...names, ...(needs_wasm ? ["wasm"] : [])].filter((name) => !known.has(name));
}

/** @throws {ProverError} if the witness command has a placeholder that would get no value */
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
 * @param seen the needed files that earlier tasks had. This task's are added
 * @throws {ProverError} if the task lacks a file, or if the command would overlook its files and prove another input
 */
export function checkTaskFiles(
  command: Command,
  circuit: RegisteredCircuit,
  { files = {} }: ProofJob,
  seen: Set<string>,
): void {
  const { system } = circuit;
  const names = placeholdersOf(command, circuit);
  const needed = names.flatMap((name) => (name.startsWith(OF_TASK) ? name.slice(OF_TASK.length) : []));
  const lacking = needed.filter((name) => !Object.hasOwn(files, name));
  for (const name of needed) if (!lacking.includes(name)) seen.add(name);
  if (lacking.length > 0) {
    const known = lacking.find((name) => seen.has(name));
    const attached = Object.keys(files).join(", ");
    const has = attached ? `only ${attached}` : "no files";
    const message = `the command needs the file ${known ?? lacking[0]}, but the task has ${has}`;
    if (known !== undefined) throw new ProverError("invalid-input", message);
    // The name may be misspelt on this machine alone.
    const advice =
      "No task on this worker has had that file yet, so also check its spelling in the provers file.";
    throw new ProverError("files-missing", `${message}. ${advice}`, { fault: "task" });
  }
  if (needed.length > 0 || names.includes("files") || !isVerified(system)) return;
  const ofCircuit = names.includes("witness") ? ["input", "witness"] : ["input"];
  const overlooked = Object.keys(files).find(
    (name) => factsOf(system)?.input !== "signals" || !ofCircuit.includes(name),
  );
  if (overlooked !== undefined)
    throw new ProverError(
      "files-missing",
      `the task has a file that the command doesn't use. Add {file:${overlooked}} to the command in the provers file`,
    );
}
