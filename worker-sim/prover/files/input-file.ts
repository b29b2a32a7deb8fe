/** Reads a task's `input` file, which supplies private signals in addition to the inline ones. */
import { constants } from "node:buffer";
import { createReadStream } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { parseExactJson, parseJson } from "../../../src/api/json-file.ts";
import { InvalidField } from "../../../src/proofs/inputs/invalid-field.ts";
import {
  readSignals,
  refuseOverlap,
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

/**
 * Merges the inline signals with those in the file. The file may be a complete `input.json`, so public
 * signals may appear in both.
 *
 * @throws {InvalidField} If the file's signals are invalid, or conflict with the inline ones.
 */
export function mergeSignals(inline: SignalValues, file: unknown): SignalValues {
  const signals = new Map(readSignals(file, FIELD));
  for (const [name, values] of inline) {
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
): Promise<object> {
  if (path === undefined) return inline;
  try {
    const file = await readInputFile(path, exact ? parseExactJson : parseJson);
    if (typeof file !== "object" || file === null || Array.isArray(file))
      throw new InvalidField(FIELD, "is not an object");
    const all: Record<string, unknown> = { ...file, ...inline };
    for (const [name, value] of Object.entries(file)) {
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
