/** The witness of a job, in a proving thread: calculated from its inputs or taken from its file, and compared with its statement. */
import { readFile, writeFile } from "node:fs/promises";
import { parseExactJson } from "../../src/api/json-file.ts";
import {
  InvalidField,
  readSignals,
  type SignalValues,
  toElement,
  withQuotedIntegers,
} from "../../src/proofs/signal-input.ts";
import { ADDRESS_LIMIT } from "./address-space.ts";
import { BadFile, readWitness, type Witness, witnessIn } from "./binary-files.ts";
import { collectAfter } from "./built-in/garbage.ts";
import { builtInContent, builtInFiles } from "./built-in-files.ts";
import { type Calculator, loadCalculator, NoWitness } from "./calculator.ts";
import { assertExpected } from "./expected-signals.ts";
import { joinedSignals, readInputFile } from "./input-file.ts";
import { noWitnessError } from "./prover-error.ts";
import { loadSnarkjs } from "./snarkjs.ts";
import type { ThreadJob } from "./thread-job.ts";
import { witnessInput } from "./witness.ts";

/** The limit for the wasm files whose calculators a thread keeps, beside the one that it used last. */
const KEPT_BYTES_MAX = 32_000_000;
/** The calculators are kept by path, the least recently used first. The path of a registered file has its hash. */
const calculators = new Map<
  string,
  { readonly calculator: Calculator | undefined; readonly bytes: number }
>();

/** Throws `ProverError`, or `BadFile` for the circuit's wasm. */
export async function witnessOf(job: ThreadJob): Promise<Witness> {
  const { circuit, task_files, expected = [] } = job;
  try {
    const witness =
      task_files?.witness === undefined
        ? witnessIn(await calculate(job), expected.length)
        : await readWitness(task_files.witness, expected.length).catch((error: unknown) => {
            throw error instanceof BadFile ? new InvalidField("files.witness", error.message) : error;
          });
    assertExpected(job, witness);
    return witness;
  } catch (error) {
    if (!(error instanceof InvalidField || error instanceof NoWitness)) throw error;
    throw noWitnessError(circuit, error.message);
  }
}

/**
 * Writes the input for a witness command. Every value becomes a reduced decimal string, because circom's C++ calculator aborts on `true`
 * and `"-3"`, and silently rounds an unquoted number above 2^53. Throws `ProverError`.
 */
export async function writeSignals(
  job: ThreadJob,
  { path, order }: NonNullable<ThreadJob["signals_file"]>,
): Promise<void> {
  const signals = await signalsOf(job, (bytes) => withQuotedIntegers(parseExactJson(bytes))).catch(
    (error: unknown) => {
      throw error instanceof InvalidField ? noWitnessError(job.circuit, error.message) : error;
    },
  );
  const entries = [...signals]
    .filter(([, values]) => values.length > 0)
    .map(([name, values]) => {
      const decimals = values.map((value) => String(toElement(value, order)));
      return [name, decimals.length === 1 ? decimals[0] : decimals];
    });
  await writeFile(path, JSON.stringify(Object.fromEntries(entries)), { mode: 0o600 });
}

async function signalsOf(job: ThreadJob, parse?: typeof parseExactJson): Promise<SignalValues> {
  const inline = readSignals(job.files === undefined ? witnessInput(job) : job.input, "input");
  const path = job.task_files?.input;
  if (path === undefined) return inline;
  return joinedSignals(inline, await readInputFile(path, parse));
}

/** A field such as `id` is no number either, but its fault is that the circuit has no such signal. */
function asUnknownSignal(error: unknown, calculator: Calculator | undefined): unknown {
  if (!(error instanceof InvalidField) || calculator === undefined) return error;
  const [, name] = /^(?:files\.)?input\.(.+)/s.exec(error.field) ?? [];
  if (name === undefined || calculator.locator(0)(name) !== undefined) return error;
  return new InvalidField(error.field, "is not an input of the circuit");
}

async function calculate(job: ThreadJob): Promise<Uint8Array> {
  const { circuit, files } = job;
  const { wasm } = files ?? builtInFiles(circuit);
  if (wasm === undefined)
    throw new InvalidField("files.witness", "is missing, and the circuit has no witness calculator");
  let kept = calculators.get(wasm);
  calculators.delete(wasm);
  if (kept === undefined) {
    let bytes = 0;
    for (const [path, other] of [...calculators].reverse()) {
      bytes += other.bytes;
      if (bytes > KEPT_BYTES_MAX) calculators.delete(path);
    }
    const code = await (files === undefined ? builtInContent(circuit, "wasm") : readFile(wasm));
    kept = { calculator: await loadCalculator(code), bytes: code.length };
  }
  calculators.set(wasm, kept);
  const { calculator } = kept;
  const signals = await signalsOf(job).catch((error: unknown) =>
    Promise.reject(asUnknownSignal(error, calculator)),
  );
  // Each instance of a calculator holds its addresses until it is collected.
  if (ADDRESS_LIMIT !== undefined) collectAfter(Infinity);
  return calculator?.calculate(signals) ?? calculateForCircom1(wasm, signals);
}

async function calculateForCircom1(wasm: string, signals: SignalValues): Promise<Uint8Array> {
  const input = Object.fromEntries(Array.from(signals, ([name, values]) => [name, values.map(BigInt)]));
  const file = { type: "mem" as const, data: new Uint8Array() };
  const { wtns } = await loadSnarkjs();
  await wtns.calculate(input, wasm, file, { sanityCheck: true }).catch((error: Error) => {
    if (error instanceof RangeError) throw error;
    // The numbers are removed, because the message has both sides of the constraint.
    throw new NoWitness(error.message.replace(/ -?\d+\b| !=/g, ""));
  });
  return file.data;
}
