/** The public signals of a circom circuit: names from its `.sym` file, and from its wasm which of them are inputs. */

import { Problem } from "../../process/problem.ts";
import type { CircuitDefinition } from "../../src/api/circuits.ts";

type Signals = Extract<CircuitDefinition, { readonly system: "groth16" }>["signals"];

/** The types of Node do not have it. */
declare const WebAssembly: {
  compile(code: Uint8Array): Promise<object>;
  instantiate(
    module: object,
    imports: object,
  ): Promise<{ readonly exports: Readonly<Record<string, unknown>> }>;
  readonly Module: {
    imports(module: object): readonly { readonly module: string; readonly name: string }[];
  };
};

/** The 64 bits of FNV-1a by which circom's witness calculators find a signal. */
function fnv1a(name: string): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of new TextEncoder().encode(name))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return hash;
}

async function exportsOf(wasm: Uint8Array): Promise<Readonly<Record<string, unknown>>> {
  const module = await WebAssembly.compile(wasm);
  const imports: Record<string, Record<string, () => void>> = {};
  for (const { module: from, name } of WebAssembly.Module.imports(module)) {
    imports[from] = { ...imports[from], [name]: () => {} };
  }
  return (await WebAssembly.instantiate(module, imports)).exports;
}

/** Says of a name whether it is an input of the main component. Undefined if circom has not written this file. */
async function inputsOf(wasm: Uint8Array): Promise<((name: string) => boolean) | undefined> {
  const { getInputSignalSize } = await exportsOf(wasm).catch(() => ({ getInputSignalSize: undefined }));
  if (typeof getInputSignalSize !== "function") return undefined;
  return (name) => {
    const hash = fnv1a(name);
    return getInputSignalSize(Number(hash >> 32n), Number(hash & 0xffffffffn)) > 0;
  };
}

/**
 * Lines of a `.sym` file are `label,witness,component,name`. Witness 0 is the constant 1, and the public signals follow it. The
 * first signal with a witness is the main component's.
 */
function namesOf(symbols: string | undefined, count: number): readonly string[] {
  const names = new Map<number, string>();
  for (const line of (symbols ?? "").split("\n")) {
    const [, witness, , name] = line.trim().split(",");
    const index = Number(witness);
    if (name !== undefined && index >= 1 && index <= count && !names.has(index))
      names.set(index, name.replace(/^main\./, ""));
  }
  if (symbols !== undefined && names.size < count)
    throw new Problem(
      `The .sym file names ${names.size} public signals instead of ${count}: it is of another circuit.`,
    );
  return Array.from({ length: count }, (_, at) => names.get(at + 1) ?? `signal_${at}`);
}

/** Undefined if `wasm` is not a witness calculator of circom. */
export async function publicSignals(circuit: {
  readonly count: number;
  readonly wasm: Uint8Array;
  /** Text of the `.sym` file. Without it, signals have numbers, and none is compared with the input. */
  readonly symbols: string | undefined;
  /** The signal that receives the task's context. */
  readonly context: string | undefined;
}): Promise<Signals | undefined> {
  const isInput = await inputsOf(circuit.wasm);
  if (isInput === undefined) return undefined;
  const signals: { name: string; from?: "input" | "context"; count: number }[] = [];
  for (const element of namesOf(circuit.symbols, circuit.count)) {
    const name = element.replace(/\[.*$/, "");
    const last = signals.at(-1);
    if (last?.name === name) last.count++;
    else if (!isInput(name)) signals.push({ name, count: 1 });
    else signals.push({ name, count: 1, from: name === circuit.context ? "context" : "input" });
  }
  return signals;
}
