// Reads values as Noir reads them from Prover.toml or JSON, into the words that the circuit sees. Errors name the place of a value
// and never show it. Like Noir, the reader ignores fields that the type does not have.

import { utf8ToBytes } from "@noble/hashes/utils.js";
import { byteCount } from "../../byte-count.ts";
import { FIELD_ORDER } from "../../field.ts";
import { InvalidField } from "../system.ts";
import { type Abi, type AbiType, RETURN, wordCount } from "./abi.ts";

/** Noir allows `_` after the first digit, and a minus only for signed integers. */
const NUMBER = /^(?:(-)|\+(?!0x))?(?:(0x)([0-9a-fA-F][0-9a-fA-F_]*)|([0-9][0-9_]*))$/;
/** More digits are out of every range, and would take long to convert. */
const DIGITS_MAX = 80;

const isTable = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

export const fieldOf = (table: unknown, name: string): unknown =>
  isTable(table) && Object.hasOwn(table, name) ? table[name] : undefined;

function numberIn(value: unknown, signed: boolean): bigint | undefined {
  if (typeof value === "number") return Number.isSafeInteger(value) ? BigInt(value) : undefined;
  const match = typeof value === "string" ? NUMBER.exec(value) : null;
  if (match === null) return undefined;
  const [, minus, prefix = "", hex, decimal] = match;
  const digits = (hex ?? decimal ?? "").replaceAll("_", "").replace(/^0+/, "");
  if (digits.length > DIGITS_MAX || (minus !== undefined && !signed)) return undefined;
  return BigInt(`${prefix}0${digits}`) * (minus === undefined ? 1n : -1n);
}

function scalar(type: AbiType, value: unknown, place: string): bigint {
  const signed = type.kind === "integer" && type.sign === "signed";
  const number = numberIn(value, signed);
  if (type.kind === "boolean") {
    if (typeof value === "boolean") return BigInt(value);
    if (number === 0n || number === 1n) return number;
    throw new InvalidField(place, "must be true or false");
  }
  const quotes = "Pass values of 2^53 or more as strings";
  if (type.kind !== "integer") {
    // Noir counts a negative number without quotes down from the field's order.
    if (number !== undefined && number < FIELD_ORDER) return number < 0n ? FIELD_ORDER + number : number;
    throw new InvalidField(place, `must be a Field: a non-negative integer below the field order. ${quotes}`);
  }
  const size = 1n << BigInt(type.width);
  const min = signed ? -size / 2n : 0n;
  if (number !== undefined && number >= min && number < min + size) return BigInt.asUintN(type.width, number);
  const range = `of type ${signed ? "i" : "u"}${type.width}: an integer from ${min} to ${min + size - 1n}`;
  throw new InvalidField(place, `must be ${range}${type.width > 53 ? `. ${quotes}` : ""}`);
}

/** Walks a value in the order of its words. `absent` gives the words of a part that is null or left out. */
function* wordsOf<Gap>(
  type: AbiType,
  value: unknown,
  place: string,
  absent: (type: AbiType, place: string) => Iterable<Gap>,
): Generator<bigint | Gap> {
  if (value === undefined || value === null) return yield* absent(type, place);
  const list = (length: number): readonly unknown[] => {
    if (Array.isArray(value) && value.length === length) return value;
    throw new InvalidField(place, `must be a list of length ${length}`);
  };
  switch (type.kind) {
    case "field":
    case "boolean":
    case "integer":
      yield scalar(type, value, place);
      return;
    case "string": {
      const bytes = typeof value === "string" && value.isWellFormed() ? utf8ToBytes(value) : undefined;
      if (bytes?.length !== type.length)
        throw new InvalidField(place, `must be a string of ${byteCount(type.length)} in UTF-8`);
      for (const byte of bytes) yield BigInt(byte);
      return;
    }
    case "array":
      for (const [i, item] of list(type.length).entries())
        yield* wordsOf(type.type, item, `${place}[${i}]`, absent);
      return;
    case "tuple": {
      const items = list(type.fields.length);
      for (const [i, field] of type.fields.entries())
        yield* wordsOf(field, items[i], `${place}[${i}]`, absent);
      return;
    }
    case "struct":
      if (!isTable(value))
        throw new InvalidField(
          place,
          `must be an object with ${type.fields.map(({ name }) => name).join(", ")}`,
        );
      for (const field of type.fields)
        yield* wordsOf(field.type, fieldOf(value, field.name), `${place}.${field.name}`, absent);
  }
}

/** The words of one value, all of whose parts must be there. @throws {InvalidField} */
export function valueWords(type: AbiType, value: unknown, place: string): bigint[] {
  return [
    ...wordsOf<never>(type, value, place, (_, part) => {
      throw new InvalidField(part, "is missing");
    }),
  ];
}

function refuseUnknownFields(type: AbiType, value: unknown, place: string, detail: string): void {
  if (type.kind === "struct" && isTable(value)) {
    for (const [name, part] of Object.entries(value)) {
      const field = type.fields.find((known) => known.name === name);
      if (field === undefined) throw new InvalidField(`${place}.${name}`, detail);
      refuseUnknownFields(field.type, part, `${place}.${name}`, detail);
    }
  } else if ((type.kind === "array" || type.kind === "tuple") && Array.isArray(value)) {
    for (const [i, item] of value.entries()) {
      const inner = type.kind === "array" ? type.type : type.fields[i];
      if (inner !== undefined) refuseUnknownFields(inner, item, `${place}[${i}]`, detail);
    }
  }
}

const returnField = ({ return_type }: Abi) =>
  return_type === null ? [] : [{ name: RETURN, type: return_type.abi_type }];

/** @throws {InvalidField} for a part of the input that is in no public parameter and not in the return value */
export function refuseSecretFields(abi: Abi, input: unknown, detail: string): void {
  const fields = [...abi.parameters.filter(({ visibility }) => visibility === "public"), ...returnField(abi)];
  refuseUnknownFields({ kind: "struct", fields }, input, "input", detail);
}

/** The words that `holder.return` pins, with null for each that it leaves to the prover. @throws {InvalidField} */
export function pinnedWords({ return_type }: Abi, holder: unknown, place: string): (bigint | null)[] {
  if (return_type === null) return [];
  const open = (type: AbiType): null[] => Array(wordCount(type)).fill(null);
  return [...wordsOf(return_type.abi_type, fieldOf(holder, RETURN), `${place}.${RETURN}`, open)];
}

/**
 * The public inputs of a task. Private parameters are left to the pool, because they may come in a file. The return value is
 * pinned by `expect.return`, and by a `return` in the input, which nargo checks in the same way.
 * @throws {InvalidField}
 */
export function publicInputs(abi: Abi, input: unknown, expect: unknown = {}): (string | null)[] {
  const bound = abi.parameters
    .filter(({ visibility }) => visibility === "public")
    .flatMap(({ name, type }) => valueWords(type, fieldOf(input, name), `input.${name}`));
  if (!isTable(expect)) throw new InvalidField("expect", `must be an object with the field ${RETURN}`);
  // Noir would ignore a misspelt field, but here that would leave a value to the prover that the client meant to pin.
  refuseUnknownFields(
    { kind: "struct", fields: returnField(abi) },
    expect,
    "expect",
    "is not returned by the program",
  );
  const inInput = pinnedWords(abi, input, "input");
  const pinned = pinnedWords(abi, expect, "expect").map((word, i) => {
    const other = inInput[i] ?? null;
    if (word === null || other === null || word === other) return word ?? other;
    throw new InvalidField(`expect.${RETURN}`, `differs from input.${RETURN}`);
  });
  return [...bound, ...pinned].map((word) => (word === null ? null : word.toString()));
}
