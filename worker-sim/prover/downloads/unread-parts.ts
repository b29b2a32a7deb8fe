/** Keeps a task from completing with a part unread, which would prove something other than what was asked. */
import { rootOf } from "../../../src/proofs/inputs/signal-input.ts";
import { factsOf } from "../../../src/proofs/systems/catalog.ts";
import type { ProofJob } from "../../contract/proof-job.ts";
import { invalidInput, ProverError } from "../../failures/prover-error.ts";
import type { RegisteredCircuit } from "./registered-circuit.ts";

/** What a prover reads of a task. */
export interface Reader {
  /** The names of the files that it reads. */
  readonly files: readonly string[];
  /** Whether it reads the input itself. For signals, that includes the file named `input`. */
  readonly input: boolean;
  /** Whether it reads a witness, which is the task's own, or else is calculated from the input. */
  readonly witness: boolean;
  /** Creates the error for a file that it would ignore. */
  readonly refusal: (file: string) => ProverError;
}

/** Another pool's command may read the file, so the task can be retried. This machine isn't at fault. */
export const BUILT_IN_READER: Reader = {
  files: [],
  input: false,
  witness: true,
  refusal: (file) =>
    new ProverError(
      "files-missing",
      `the built-in prover can't read the task's file or parent ${file}. It reads only one named input or witness, and any other needs a prover command`,
      { fault: "task" },
    ),
};

/** Returns an inline input that isn't public. The public ones are compared with the proof. */
function privateInputOf(
  { system, signals, abi }: RegisteredCircuit,
  { input }: ProofJob,
): string | undefined {
  const names = Object.keys(Object(input));
  if (abi !== undefined)
    return abi.parameters.find(({ name, visibility }) => visibility === "private" && names.includes(name))
      ?.name;
  // Any other input may be only a label.
  if (factsOf(system)?.input !== "signals") return undefined;
  const known = new Set(signals.flatMap(({ name, from }) => (from === undefined ? [] : rootOf(name))));
  return names.find((name) => !known.has(rootOf(name)));
}

/** @throws {ProverError} If the prover would ignore one of the task's files, parents or private inputs. */
export function requireAllRead(reader: Reader, circuit: RegisteredCircuit, job: ProofJob): void {
  const files = Object.keys(job.files ?? {});
  const unnamed = files.filter((name) => !reader.files.includes(name));
  if (reader.witness && !reader.input && files.includes("witness")) {
    const name = privateInputOf(circuit, job);
    const ignored = unnamed.includes("input") ? "files.input" : name && `input.${name}`;
    if (ignored !== undefined)
      throw invalidInput(
        `${ignored} would be ignored, because the task has its own witness. Send either the witness with only the public inputs, or the whole input`,
      );
  }
  // The pool merges a file of signals into the input, which a command can also read from its directory.
  const readsInputFile = reader.witness || factsOf(circuit.system)?.input === "signals";
  const unread = unnamed.find(
    (name) => !(name === "input" ? readsInputFile : name === "witness" && reader.witness),
  );
  if (unread !== undefined) throw reader.refusal(unread);
}
