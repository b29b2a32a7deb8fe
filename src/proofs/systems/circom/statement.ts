// What a proof must say to count for one task. Signals that the prover determines are gaps in the statement, and are
// known when the proof is there.

import { FIELD_ORDER, parseDecimal } from "../../field.ts";
import { inputObject } from "../fields.ts";
import { InvalidField, type RegisteredStatement, type TaskRequest } from "../system.ts";
import type { KeyedDefinition, SignalDefinition } from "./definition.ts";

/** JSON numbers above 2^53 have been rounded when they arrive here. */
function isExact(value: unknown): boolean {
  if (typeof value === "number") return Number.isSafeInteger(value);
  return typeof value !== "object" || value === null || Object.values(value).every(isExact);
}

export const circuitInput = inputObject.refine(isExact, {
  error: "must have only whole numbers, with those above 2^53 as strings, because JSON rounds them",
});

/** Why these are not the signals of the statement; undefined where they are. Takes anything. */
export function signalDifference(
  signals: readonly SignalDefinition[],
  expected: RegisteredStatement["public_inputs"],
  given: unknown,
): string | undefined {
  if (!Array.isArray(given) || given.length !== expected.length) {
    return `the public inputs are not a list of ${expected.length}`;
  }
  const different = expected.findIndex((signal, i) => signal !== null && signal !== given[i]);
  if (different < 0) return undefined;
  const names = signals.flatMap(({ name, count }) =>
    count === 1 ? [name] : Array.from({ length: count }, (_, i) => `${name}[${i}]`),
  );
  return `public input ${different} (${names[different]}) is not the task's`;
}

export function circuitSignals(
  { signals }: KeyedDefinition,
  { input, context, expect }: TaskRequest,
): readonly (string | null)[] {
  const inputs = fieldsOf(input, "input");
  const pinned = expect === undefined ? new Map<string, unknown>() : fieldsOf(expect, "expect");
  for (const name of pinned.keys()) {
    const signal = signals.find((candidate) => candidate.name === name);
    if (signal === undefined) {
      throw new InvalidField(
        `expect.${name}`,
        "is not a public signal of the circuit. The field `signals` of the circuit has their names",
      );
    }
    if (signal.from !== undefined || signal.equals !== undefined) {
      throw new InvalidField(`expect.${name}`, "is not determined by the prover, so it cannot be set here");
    }
  }
  return signals.flatMap(({ name, from, equals, count }): readonly (string | null)[] => {
    if (from === "context") return [context];
    if (from === "input") return numbers(inputs.get(name), count, `input.${name}`);
    if (equals !== undefined) return Array<string>(count).fill(equals);
    return pinned.has(name)
      ? numbers(pinned.get(name), count, `expect.${name}`)
      : Array<null>(count).fill(null);
  });
}

/** A map, because an object inherits names such as `constructor`. */
function fieldsOf(value: unknown, field: string): ReadonlyMap<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new InvalidField(field, "is not an object");
  }
  return new Map(Object.entries(value));
}

/** circom's lists have a few dimensions. The bound keeps a hostile input from filling the stack. */
const DIMENSIONS_MAX = 8;

/** The numbers of a signal as canonical decimals, lists of lists in circom's order. */
function numbers(value: unknown, count: number, field: string): readonly string[] {
  if (value === undefined) throw new InvalidField(field, "is missing: it is a public input of the circuit");
  const flat = Array.isArray(value) ? value.flat(DIMENSIONS_MAX) : [value];
  if (flat.length !== count) throw new InvalidField(field, `does not have ${count} numbers`);
  return flat.map((item) => {
    const number = canonical(item);
    if (number === undefined) {
      throw new InvalidField(
        field,
        `is not made of numbers from 0 to ${FIELD_ORDER - 1n}: large ones are decimal, or hexadecimal with 0x, in a string`,
      );
    }
    return number;
  });
}

/** Witness calculators take all these forms. They also reduce what is too large, and that is refused here. */
function canonical(value: unknown): string | undefined {
  if (typeof value === "number") return Number.isSafeInteger(value) && value >= 0 ? String(value) : undefined;
  if (typeof value === "string" && /^0x[0-9a-fA-F]{1,64}$/.test(value)) {
    const number = BigInt(value);
    return number < FIELD_ORDER ? number.toString() : undefined;
  }
  return parseDecimal(value, FIELD_ORDER)?.toString();
}
