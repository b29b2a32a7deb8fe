/**
 * Decides what a sealed call sends in the clear. The cluster needs a circuit's public inputs to verify the proof, but it may lie about
 * which those are. So its list of signals only asks for values, and the caller's own zkey and wasm decide whether a value is public.
 */
import type { RegisteredCircuit } from "../src/api/circuits.ts";
import { rootOf } from "../src/proofs/signal-input.ts";
import { printable } from "../src/telemetry/printable.ts";
import { type Calculator, loadCalculator } from "../worker-sim/prover/calculator/calculator.ts";
import { assertFits, bytesAt, type LocalKey, withSource } from "./local-files.ts";
import type { FileArgument } from "./types.ts";

/** The values of each signal, as decimals. A field of a bus has its full name, such as `p[0].x`. */
export type Signals = Readonly<Record<string, readonly string[]>>;

type Locate = ReturnType<Calculator["locator"]>;

const LOCATORS_MAX = 16;
/** Compiling a large wasm takes seconds. The key is the hash of the wasm and that of the zkey. */
const locators = new Map<string, Locate>();

const notSent = (reason: string) => new Error(`Nothing was sent: ${reason}`);

/** Returns the public inputs of `prove`. The cluster names them, but every value is one of the key's public values. */
export function namedPublicValues(circuit: RegisteredCircuit, public_values: readonly string[]): Signals {
  const named: [string, readonly string[]][] = [];
  let at = 0;
  for (const { name, from, count } of circuit.signals ?? []) {
    if (from === "input") named.push([name, public_values.slice(at, at + count)]);
    at += count;
  }
  if (at !== public_values.length)
    throw notSent(
      `the public signals of ${printable(circuit.name)} don't match the zkey. Check the circuit's registration.`,
    );
  return Object.fromEntries(named);
}

/** Returns the inputs that the cluster asks for. They are not known to be public. */
export function requestedInputs(circuit: RegisteredCircuit, input: Signals): Signals {
  const roots = new Set(circuit.signals?.flatMap(({ name, from }) => (from === "input" ? rootOf(name) : [])));
  return Object.fromEntries(Object.entries(input).filter(([name]) => roots.has(rootOf(name))));
}

/** Returns the locator, or the reason why the wasm can't show which inputs are public. */
async function locatorOf(wasm: FileArgument, key: LocalKey): Promise<Locate | string> {
  const calculator = await loadCalculator(await withSource(wasm, (all) => bytesAt(all, 0, all.size)));
  if (calculator === undefined) return "a wasm from circom 1 doesn't show which inputs are public";
  // With another circuit's key, private inputs could lie among the places of public signals.
  assertFits(calculator, key);
  // The last input starts the calculation, after which an output can look like that input.
  if (calculator.input_size === 1)
    return "the wasm of a circuit with a single input does not show whether it is public";
  return calculator.locator(key.public_count);
}

/** Returns the public inputs as `circuits add --public` takes them, or nothing if the wasm can't show them. */
export async function publicInputsOf(
  input: Signals,
  wasm: FileArgument,
  key: LocalKey,
): Promise<readonly string[]> {
  const locate = await locatorOf(wasm, key);
  if (typeof locate === "string") return [];
  return Object.entries(input)
    .flatMap(([name, { length }]) => {
      const { index, count } = locate(name) ?? {};
      return index === undefined
        ? []
        : { index, text: count === undefined && length > 1 ? `${name}[${length}]` : name };
    })
    .sort((a, b) => a.index - b.index)
    .map(({ text }) => text);
}

/** Throws unless the caller's files place every value of `inputs` among the public signals. */
export async function assertPublic(
  inputs: Signals,
  wasm: { readonly file: FileArgument; readonly sha256: string },
  key: LocalKey,
): Promise<void> {
  if (Object.keys(inputs).length === 0) return;
  const id = wasm.sha256 + key.sha256;
  const locate = locators.get(id) ?? (await locatorOf(wasm.file, key));
  if (typeof locate === "string")
    throw notSent(
      `${locate}. Calculate the witness with \`wtns.calculate\` and call \`prove\`, or set TROIKA_SEAL=off.`,
    );
  if (!locators.has(id) && locators.size >= LOCATORS_MAX) locators.clear();
  locators.set(id, locate);
  for (const [name, { length }] of Object.entries(inputs)) {
    const { index, count = length } = locate(name) ?? {};
    if (index === undefined)
      throw notSent(
        `the cluster asks for the input ${printable(name)} in the clear, but it isn't a public input of this wasm and zkey. Check the circuit's registration.`,
      );
    if (length !== count || index + length > key.public_count)
      throw notSent(
        `the input ${printable(name)} has the wrong length (${length}${length === count ? "" : ` instead of ${count}`}).`,
      );
  }
}
