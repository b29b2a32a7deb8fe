// Parses a witness calculator, and checks that it is code that circom 2 generates for BN254 or BLS12-381. The
// compiler's version number doesn't matter.
//
// Such a module starts with a fixed library of field arithmetic. A small runtime for inputs, outputs and
// messages follows, and then the circuit's own functions and templates.

import { createHash } from "node:crypto";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import { CURVES } from "../common/curve-parameters.ts";
import { HEAD_BYTES, Reader, SECTION } from "../common/wasm-binary.ts";
import type { CurveName } from "../files/binary-files.ts";
import { ANY, match, recognize } from "./decode.ts";
import { type Code, int32, local, OP, TYPE } from "./instructions.ts";
import { SLOT_BYTES } from "./representation.ts";

/**
 * The positions of functions in circom's library. Those before `copy` work on raw integers instead of slots.
 */
export const LIBRARY = {
  copyLimbs: 0,
  copy: 33,
  isTrue: 35,
  toLongNormal: 39,
  toInt: 43,
  areEqual: 46,
  length: 81,
};
export const OPERATORS = {
  negate: 41,
  "+": 44,
  "-": 45,
  "==": 48,
  "!=": 49,
  ">": 50,
  ">=": 51,
  "<": 52,
  "<=": 53,
  "*": 54,
  "\\": 55,
  "%": 56,
  "/": 58,
  "**": 59,
  "<<": 68,
  ">>": 69,
  "&": 71,
  "|": 73,
  "^": 75,
  "~": 77,
  "&&": 78,
  "||": 79,
  "!": 80,
};
export type Operator = keyof typeof OPERATORS;
export const isUnary = (operator: Operator): boolean => ["negate", "~", "!"].includes(operator);

/**
 * The truncated SHA-256 hashes of the known builds of circom's library, with the curve in whose scalar field
 * each of them works. A field can have several because the number of imports varies, which shifts the
 * function indexes in calls.
 */
const LIBRARIES = new Map<string, CurveName>([
  ["6f86317cec6964d429f0f1861bccab4d", "bn128"],
  ["9262c5d92077f59e7db7468e9b932c1a", "bn128"],
  ["cfbf1a3337b0d0e5dcce64cdbd7756c1", "bls12381"],
]);
const ADDRESS = { stackPointer: 0, prime: 608 };

export interface Segment {
  readonly address: number;
  /** A view into the data section, which can be modified in place. */
  readonly bytes: Buffer;
}

export interface CircomFunction {
  readonly exportName: string | undefined;
  readonly parameters: number;
  readonly body: Buffer;
}

export interface CircomModule {
  readonly sections: ReadonlyMap<number, Buffer>;
  /** The order of the field. */
  readonly prime: bigint;
  readonly typeCount: number;
  /** Imports are numbered first, so this is the index of `functions[0]`. */
  readonly importCount: number;
  readonly functions: readonly CircomFunction[];
  readonly stackPointer: Segment;
  readonly constants: Segment;
  /** The address of the first signal's slot. */
  readonly signals: number;
  /** The address of a list that contains the signal index of each witness value. */
  readonly witnessList: number;
}

function readSections(file: Uint8Array): Map<number, Buffer> {
  const reader = new Reader(Buffer.from(file.subarray(HEAD_BYTES)));
  const sections = new Map<number, Buffer>();
  while (reader.at < reader.bytes.length) {
    const id = reader.number();
    // This excludes globals, which could carry a task's values to the next one that reuses the instance.
    recognize(Object.values(SECTION).includes(id), "section");
    sections.set(id, reader.sized());
  }
  return sections;
}

function readList<Item>(section: Buffer | undefined, readItem: (reader: Reader) => Item): Item[] {
  recognize(section, "set of sections");
  const reader = new Reader(section);
  const items: Item[] = [];
  for (let left = reader.number(); left > 0; left--) items.push(readItem(reader));
  return items;
}

function readParameterCount(reader: Reader): number {
  recognize(reader.skip([TYPE.function]), "type");
  const [parameters, _results] = [reader.sized(), reader.sized()];
  return parameters.length;
}

function readImport(reader: Reader): void {
  const [_module, _name] = [reader.sized(), reader.sized()];
  recognize(match(reader, 0, ANY), "import");
}

function readExport(reader: Reader): [functionIndex: number, name: string] {
  const [name, kind, index] = [reader.sized().toString(), reader.number(), reader.number()];
  return [kind === 0 ? index : -1, name];
}

function readSegment(reader: Reader): Segment {
  const [address] = match(reader, 0, OP.const32, ANY, OP.end) ?? [];
  recognize(address !== undefined, "data segment");
  return { address, bytes: reader.sized() };
}

/**
 * Matches `pattern` against the start of an exported function, and returns the operand captured by each
 * `ANY`. Returns an empty array if the export doesn't exist.
 */
function matchExport(functions: readonly CircomFunction[], name: string, ...pattern: Code): number[] {
  const body = functions.find(({ exportName }) => exportName === name)?.body;
  const found = body === undefined ? [] : match(new Reader(body), pattern);
  recognize(found, name);
  return found;
}

/** Recognizes the library, and returns the order of the field that we support it for. */
function primeOf(functions: readonly CircomFunction[]): bigint {
  const hash = createHash("sha256");
  for (const { body } of functions.slice(0, LIBRARY.length)) hash.update(body);
  const curve = LIBRARIES.get(hash.digest("hex").slice(0, 32));
  recognize(curve, "field library");
  return CURVES[curve].Fr.ORDER;
}

/** Parses a copy of the file. Throws `Unrecognized`, or `RangeError` if the file is truncated. */
export function parseCalculator(file: Uint8Array): CircomModule {
  const sections = readSections(file);
  const importCount = readList(sections.get(SECTION.import), readImport).length;
  const parameterCounts = readList(sections.get(SECTION.type), readParameterCount);
  const exportNames = new Map(readList(sections.get(SECTION.export), readExport));
  const types = readList(sections.get(SECTION.function), (reader) => reader.number());
  const functions = readList(sections.get(SECTION.code), (reader) => reader.sized()).map((body, i) => {
    return {
      exportName: exportNames.get(importCount + i),
      parameters: parameterCounts[types[i] ?? 0] ?? 0,
      body,
    };
  });
  const prime = primeOf(functions);

  const segments = readList(sections.get(SECTION.data), readSegment);
  const segmentAt = (address: number) => segments.findLast((segment) => segment.address === address);
  // Other primes can have the same library, because it reads most of its constants from memory.
  const storedPrime = segmentAt(ADDRESS.prime);
  recognize(storedPrime && bytesToNumberLE(storedPrime.bytes) === prime, "field");
  const [stackPointer, constants] = [segmentAt(ADDRESS.stackPointer), segments.at(-1)];
  recognize(stackPointer && constants && constants.bytes.length % SLOT_BYTES === 0, "data");
  recognize(
    constants.address + constants.bytes.length === stackPointer.bytes.readUInt32LE(),
    "memory layout",
  );

  // getWitness(i) starts by computing `witnessList[i] * 40 + signals`.
  const [witnessList, signals] = matchExport(
    functions,
    "getWitness",
    [1, 1, TYPE.i32],
    [OP.const32, ANY, local(0), int32(2), OP.shl32, OP.add32, OP.load32, 2, 0],
    [int32(SLOT_BYTES), OP.mul32, OP.const32, ANY, OP.add32],
  );
  recognize(witnessList !== undefined && signals !== undefined, "exports");
  const typeCount = parameterCounts.length;
  return {
    sections,
    prime,
    typeCount,
    importCount,
    functions,
    stackPointer,
    constants,
    signals,
    witnessList,
  };
}
