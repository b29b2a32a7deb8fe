/** `--try`: proves and verifies one input on this machine, with the steps of a real task. */
import { Problem } from "../../process/problem.ts";
import { taskContext } from "../../src/proofs/context.ts";
import {
  type CircuitDefinition,
  registeredVerifier,
  statementOf,
  vkHash,
} from "../../src/proofs/registered/index.ts";
import { elementNames, readSignals, rootOf, toElement } from "../../src/proofs/signal-input.ts";
import { readWitness } from "../../worker-sim/prover/binary-files.ts";
import type { CircuitFiles } from "../../worker-sim/prover/built-in-files.ts";
import { ProverError } from "../../worker-sim/prover/prover-error.ts";
import { startThreads } from "../../worker-sim/prover/threads.ts";
import { withProgress } from "../progress.ts";
import { readJson } from "../read-json.ts";
import { type Signal, sizeOf } from "./signals.ts";
import { reading } from "./source.ts";
import { registeredSubmission } from "./submission.ts";

export interface Candidate {
  readonly name: string;
  readonly definition: CircuitDefinition;
  readonly signals: readonly Signal[];
  readonly files: CircuitFiles;
  /** The order of the scalar field. */
  readonly order: bigint;
}

const TASK_ID = "try";

/** The public inputs that a task with this witness would have. */
async function inputOfWitness(file: string, signals: readonly Signal[]): Promise<object> {
  const values = [...(await reading(file, () => readWitness(file, sizeOf(signals)))).public_inputs];
  const named = signals.map(({ name, count, from }) => ({ name, from, value: values.splice(0, count) }));
  return Object.fromEntries(named.filter(({ from }) => from).map(({ name, value }) => [name, value]));
}

/**
 * Returns warnings.
 * @param file has an input, or a witness if the circuit has no calculator
 * @throws {Problem} unless the proof is valid
 */
export async function tryCircuit(candidate: Candidate, file: string): Promise<readonly string[]> {
  const { name, definition, signals, files } = candidate;
  const failed = (reason: string) =>
    new Problem(`${name} was not registered, because --try ${file} failed: ${reason}.`);
  const witness = files.wasm === undefined ? file : undefined;
  const submission = registeredSubmission(
    witness === undefined ? Object(readJson(file)) : { input: await inputOfWitness(witness, signals) },
  );
  const context = taskContext(name, vkHash(definition), TASK_ID);
  const result = statementOf(definition, { ...submission, context });
  if (!result.ok) throw failed(`${result.field} ${result.detail}`);
  const { public_inputs, warnings = [] } = result.statement;
  const receiver = signals.find(({ from }) => from === "context");
  const input = { ...submission.input, ...(receiver && { [receiver.name]: context }) };
  const expected = elementNames(signals).map((name, i) => ({ name, value: public_inputs[i] ?? null }));
  const threads = startThreads(1);
  try {
    const proved = await withProgress(`Proving ${file}`, () =>
      threads.run({ circuit: name, task_id: TASK_ID, input, files, expected, task_files: { witness } }),
    );
    if (proved.type !== "proved") throw new Error(`a thread answered ${proved.type}`);
    const verdict = registeredVerifier(definition)(result.statement, proved);
    if (!verdict.valid) throw failed(`${verdict.reason}, so the wasm and the zkey are of different circuits`);
    return [...warnings, ...unlistedInputs(candidate, input, proved.public_inputs)];
  } catch (error) {
    if (!(error instanceof ProverError)) throw error;
    // The provers of PLONK and FFLONK notice themselves that a witness does not fit.
    const hint =
      error.code === "prover-crashed" ? ". Check that the wasm and the zkey are of the same circuit" : "";
    throw failed(error.message + hint);
  } finally {
    await threads.close();
  }
}

function unlistedInputs({ signals, order }: Candidate, input: object, values: readonly string[]): string[] {
  const unnamed = signals.filter(({ name, from }, i) => from === undefined && name === `signal_${i}`).length;
  const chosen = `,${values.slice(0, unnamed)},`;
  const listed = new Set(signals.map(({ name }) => rootOf(name)));
  return [...readSignals(input, "input")]
    .filter(([name, { length }]) => !listed.has(rootOf(name)) && length > 0 && length <= unnamed)
    .filter(([, literals]) => chosen.includes(`,${literals.map((literal) => toElement(literal, order))},`))
    .map(
      ([name]) =>
        `A public signal that the prover may choose equals the input ${name}. If ${name} is public, list it in --public.`,
    );
}
