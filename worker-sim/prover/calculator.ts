// Runs the witness calculator that circom 2 writes with `--wasm`. The runtime in snarkjs compiles it again for each witness,
// prints what the circuit logs, and quotes values in its errors. Here it is compiled once. Each witness gets a new instance,
// so that nothing of one task stays in the memory of the next.

import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { InvalidField, type SignalValues, toElement, wrongLength } from "../../src/proofs/signal-input.ts";
import {
  BadFile,
  ELEMENT_BYTES,
  emptyWitness,
  WITNESS_HEAD_BYTES,
  type WitnessShape,
} from "./binary-files.ts";
import { withFastExponentiation } from "./calculator-code.ts";

/** The types of Node do not declare WebAssembly. */
declare const WebAssembly: {
  compile(code: Uint8Array): Promise<object>;
  readonly Instance: new (module: object, imports: object) => { readonly exports: Exports };
  readonly Module: { exports(module: object): readonly { readonly name: string }[] };
  readonly RuntimeError: ErrorConstructor;
};

/** Field elements go in and out through one place in the memory. */
interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  getSharedRWMemoryStart(): number;
  init(sanity_check: number): void;
  getRawPrime(): void;
  getWitnessSize(): number;
  getInputSize(): number;
  /** Early versions of circom 2 do not export this function. */
  getInputSignalSize?(high: number, low: number): number;
  /** The last input starts the calculation. */
  setInputSignal(high: number, low: number, index: number): void;
  getWitness(index: number): void;
  getMessageChar(): number;
}

const SIGNAL_NOT_FOUND = 1;
const ASSERT_FAILED = 4;
const OUT_OF_MEMORY = 5;

/** The message names templates and lines, and no values. */
export class NoWitness extends Error {}
class UnknownSignal extends Error {}

export interface Calculator extends WitnessShape {
  /** The number of values in an input. */
  readonly input_size: number;
  /** Returns a `.wtns` file. Throws `InvalidField`, `NoWitness`, or `RangeError` if there is too little memory. */
  calculate(signals: SignalValues): Uint8Array;
  /** Returns a function that says where an input is, and undefined for other names. */
  locator(public_count: number): (name: string) => InputPlace | undefined;
}

export interface InputPlace {
  /** The index of its first value among the public signals. Undefined for a private input. */
  readonly index: number | undefined;
  /** Early versions of circom 2 do not tell the number of values. */
  readonly count: number | undefined;
}

/** The two halves of the FNV-1a hash by which a calculator finds a signal. */
function hashOf(name: string): readonly [high: number, low: number] {
  let hash = 0xcbf29ce484222325n;
  for (const byte of Buffer.from(name)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return [Number(hash >> 32n), Number(hash & 0xffffffffn)];
}

function instantiate(module: object) {
  const trace: string[] = [];
  const ignore = () => {};
  const printErrorMessage = () => {
    let line = "";
    for (let code = wasm.getMessageChar(); code !== 0; code = wasm.getMessageChar())
      line += String.fromCharCode(code);
    trace.push(line.trim());
  };
  const exceptionHandler = (code: number) => {
    if (code === SIGNAL_NOT_FOUND) throw new UnknownSignal();
    if (code === OUT_OF_MEMORY) throw new RangeError("the witness calculator has not enough memory");
    const what = code === ASSERT_FAILED ? "Assert Failed." : `The witness calculator reports error ${code}.`;
    throw new NoWitness(`${what} ${trace.join("\n")}`.trim());
  };
  const logging = { writeBufferMessage: ignore, showSharedRWMemory: ignore, printDebug: ignore };
  const wasm: Exports = new WebAssembly.Instance(module, {
    runtime: { ...logging, printErrorMessage, exceptionHandler },
  }).exports;
  wasm.init(0);
  let view = new Uint8Array();
  /** The view is made for each use, because it becomes empty when the memory grows. */
  const shared = (): Uint8Array => {
    if (view.length === 0)
      view = new Uint8Array(wasm.memory.buffer, wasm.getSharedRWMemoryStart(), ELEMENT_BYTES);
    return view;
  };
  return {
    wasm,
    shared,
    set(hash: ReturnType<typeof hashOf>, index: number, element: Uint8Array): void {
      shared().set(element);
      try {
        wasm.setInputSignal(...hash, index);
      } catch (error) {
        // The calculation traps, for example, at a division by zero.
        throw error instanceof WebAssembly.RuntimeError ? new NoWitness(error.message) : error;
      }
    },
    element(index: number): Uint8Array {
      wasm.getWitness(index);
      return shared();
    },
  };
}

function calculate(module: object, shape: WitnessShape, signals: SignalValues): Uint8Array {
  const { wasm, set, element } = instantiate(module);
  let given = 0;
  for (const { length } of signals.values()) given += length;
  const wrongTotal = () => wrongLength("input", wasm.getInputSize(), given);
  const unknown = (name: string) => new InvalidField(`input.${name}`, "is not an input of the circuit");
  for (const [name, { length }] of signals) {
    const size = wasm.getInputSignalSize?.(...hashOf(name)) ?? length;
    if (size !== length) throw size > 0 ? wrongLength(`input.${name}`, size, length) : unknown(name);
  }
  if (given !== wasm.getInputSize()) {
    const locate = locator(module, 0);
    const extra = [...signals].find(([name, { length }]) => length > 0 && locate(name) === undefined);
    throw extra === undefined ? wrongTotal() : unknown(extra[0]);
  }
  for (const [name, values] of signals) {
    const hash = hashOf(name);
    try {
      for (const [index, value] of values.entries()) {
        set(hash, index, numberToBytesLE(toElement(value, shape.order), ELEMENT_BYTES));
      }
    } catch (error) {
      throw error instanceof UnknownSignal ? unknown(name) : error;
    }
  }
  const content = emptyWitness(shape);
  for (let i = 0; i < shape.witness_size; i++)
    content.set(element(i), WITNESS_HEAD_BYTES + i * ELEMENT_BYTES);
  return content;
}

/** A calculator has no names, only their hashes. So this sets the input to a mark, and looks for that in the witness. */
function locator(module: object, public_count: number): ReturnType<Calculator["locator"]> {
  const { wasm, set, element } = instantiate(module);
  let marks = 0;
  return (name) => {
    const hash = hashOf(name);
    // The mark is small, because a circuit with a single input runs now, and may loop as often as its value says.
    const mark = Buffer.from(numberToBytesLE(++marks + 1, ELEMENT_BYTES));
    wasm.init(0);
    try {
      set(hash, 0, mark);
    } catch (error) {
      if (error instanceof UnknownSignal) return undefined;
      if (!(error instanceof NoWitness)) throw error;
    }
    // The search begins at the end, where the inputs are, because an output may be a copy of one.
    let index = public_count - 1;
    while (index >= 0 && !mark.equals(element(index + 1))) index--;
    return { index: index < 0 ? undefined : index, count: wasm.getInputSignalSize?.(...hash) };
  };
}

/**
 * Returns undefined for a calculator of circom 1, which only snarkjs can run.
 * @throws {BadFile}
 */
export async function loadCalculator(code: Uint8Array): Promise<Calculator | undefined> {
  const module = await WebAssembly.compile(withFastExponentiation(code)).catch((error: unknown) => {
    if (error instanceof RangeError) throw error;
  });
  const names = module ? WebAssembly.Module.exports(module).map(({ name }) => name) : [];
  if (names.includes("getSignalOffset32")) return undefined;
  if (!module || !names.includes("setInputSignal")) {
    throw new BadFile("is not the witness calculator of a circuit: circom writes it with `--wasm`");
  }
  if (!names.includes("getInputSize")) {
    throw new BadFile(
      "was compiled by an early circom 2, such as 2.0.0: compile the circuit again with circom 2.0.3 or later",
    );
  }
  const { wasm, shared } = instantiate(module);
  wasm.getRawPrime();
  const shape = { order: bytesToNumberLE(shared()), witness_size: wasm.getWitnessSize() };
  return {
    ...shape,
    input_size: wasm.getInputSize(),
    calculate: (signals) => calculate(module, shape, signals),
    locator: (public_count) => locator(module, public_count),
  };
}
