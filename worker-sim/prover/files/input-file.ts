/** Reads a task's `input` file, which supplies private signals in addition to the inline ones. */
import { constants } from "node:buffer";
import { createReadStream } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { parseExactJson, parseJson } from "../../../src/api/json-file.ts";
import type { ListedInput } from "../../../src/proofs/inputs/input-list.ts";
import { InvalidField } from "../../../src/proofs/inputs/invalid-field.ts";
import {
  declaredValues,
  readSignals,
  refuseOverlap,
  rootOf,
  type SignalValues,
  withQuotedIntegers,
} from "../../../src/proofs/inputs/signal-input.ts";
import { ProverError } from "../../failures/prover-error.ts";

const FIELD = "files.input";

/** Reads and parses the file. Throws `InvalidField` if it is too large or malformed. */
export async function readInputFile(path: string, parse = parseJson, what = "is not JSON"): Promise<unknown> {
  if ((await stat(path)).size > constants.MAX_STRING_LENGTH) {
    throw new InvalidField(
      FIELD,
      `is larger than ${constants.MAX_STRING_LENGTH} bytes, so send the witness instead`,
    );
  }
  try {
    return parse(await readFile(path));
  } catch (error) {
    throw error instanceof SyntaxError ? new InvalidField(FIELD, `${what}: ${error.message}`) : error;
  }
}

/** Splits each bus that `signals` has as a flat list, if `other` has it by its fields. */
function splitLike(
  other: SignalValues,
  signals: SignalValues,
  busFields: readonly ListedInput[],
  field: string,
): SignalValues {
  const roots = new Set(busFields.flatMap(({ name }) => (other.has(name) ? rootOf(name) : [])));
  const flat = new Map(signals.entries().filter(([name]) => roots.has(name)));
  const rest = signals.entries().filter(([name]) => !roots.has(name));
  return new Map([...rest, ...declaredValues(flat, busFields, field)]);
}

/**
 * Merges the inline signals with those in the file. The file may be a complete `input.json`, so public
 * signals may appear in both, and a bus may have a different form in each.
 *
 * @throws {InvalidField} If the file's signals are invalid, or conflict with the inline ones.
 */
export function mergeSignals(
  inline: SignalValues,
  file: unknown,
  busFields: readonly ListedInput[] = [],
): SignalValues {
  const inFile = readSignals(file, FIELD);
  const signals = new Map(splitLike(inline, inFile, busFields, FIELD));
  for (const [name, values] of splitLike(inFile, inline, busFields, "input")) {
    const repeated = signals.get(name);
    if (repeated !== undefined && repeated.map(BigInt).join() !== values.map(BigInt).join()) {
      throw new InvalidField(`${FIELD}.${name}`, `differs from input.${name}`);
    }
    signals.set(name, values);
  }
  refuseOverlap(signals, FIELD);
  return signals;
}

function isRounded(value: unknown): boolean {
  if (typeof value === "number") return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === "object" && value !== null && Object.values(value).some(isRounded);
}

type Entries = Record<string, unknown>;

const valueCount = (signals: SignalValues): number => [...signals.values()].flat().length;

/**
 * Compares each bus that both sides have. If one side has all its values, this deletes it from the other, because a
 * calculator would reject a second form of the same signal.
 */
function dropRepeatedBuses(inline: Entries, file: Entries, busFields: readonly ListedInput[]): void {
  const partOf = (side: Entries, root: string): Entries =>
    Object.fromEntries(Object.entries(side).filter(([name]) => rootOf(name) === root));
  for (const root of new Set(busFields.map(({ name }) => rootOf(name)))) {
    const [own, filed] = [partOf(inline, root), partOf(file, root)];
    if (Object.keys(own).length === 0 || Object.keys(filed).length === 0 || isDeepStrictEqual(own, filed))
      continue;
    const [given, quoted] = [readSignals(withQuotedIntegers(own), "input"), withQuotedIntegers(filed)];
    const total = valueCount(mergeSignals(given, quoted, busFields));
    if (valueCount(given) === total) for (const name of Object.keys(filed)) delete file[name];
    else if (valueCount(readSignals(quoted, FIELD)) === total)
      for (const name of Object.keys(own)) delete inline[name];
  }
}

/**
 * Merges the inline input and the file into one object, for a command that calculates the witness itself and
 * may have its own format for values.
 *
 * @param exact Whether the command accepts numbers of any size, as gnark does.
 * @throws {ProverError}
 */
export async function withInputFile(
  inline: Readonly<Record<string, unknown>>,
  path: string | undefined,
  exact = false,
  busFields: readonly ListedInput[] = [],
): Promise<object> {
  if (path === undefined) return inline;
  try {
    const file = await readInputFile(path, exact ? parseExactJson : parseJson);
    if (typeof file !== "object" || file === null || Array.isArray(file))
      throw new InvalidField(FIELD, "is not an object");
    const [own, filed]: [Entries, Entries] = [{ ...inline }, { ...file }];
    dropRepeatedBuses(own, filed, busFields);
    const all = { ...filed, ...own };
    for (const [name, value] of Object.entries(filed)) {
      if (!exact && isRounded(value))
        throw new InvalidField(
          `${FIELD}.${name}`,
          "contains a number of 2^53 or more, so pass it as a decimal string",
        );
      if (isDeepStrictEqual(value, all[name])) continue;
      // The inline value and the file's value must be the same numbers, though their notation may differ.
      const given = readSignals({ [name]: withQuotedIntegers(all[name]) }, "input");
      if (mergeSignals(given, { [name]: withQuotedIntegers(value) }).size > given.size)
        throw new InvalidField(`${FIELD}.${name}`, `has fields that are missing from input.${name}`);
    }
    return all;
  } catch (error) {
    throw error instanceof InvalidField ? new ProverError("invalid-input", error.message) : error;
  }
}

/**
 * Parses a file that a command reads itself, but only if it may contain a blank string, because parsing a large
 * file blocks the pool. Returns undefined otherwise, or if the file isn't JSON.
 */
export async function readIfMaybeBlank(path: string): Promise<unknown> {
  let carried = "";
  for await (const chunk of createReadStream(path, "latin1")) {
    const text = carried + chunk;
    // Escapes and non-ASCII characters can be whitespace too.
    if (/"\s*"|[\\\x80-\xff]/.test(text))
      return readInputFile(path).catch((error: unknown) => {
        if (!(error instanceof InvalidField)) throw error;
      });
    carried = text.trimEnd().endsWith('"') ? '"' : "";
  }
  return undefined;
}
