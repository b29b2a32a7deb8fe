/**
 * Inspects a `--file input=…` file. The router can't read it, so we do the checks that it would do for an
 * inline input.
 */
import { constants } from "node:buffer";
import { readFile, stat } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { Problem } from "../../process/problem.ts";
import { parseToml } from "../../process/toml.ts";
import type { CircuitResponse } from "../../src/api/circuits.ts";
import { decodeText, parseExactJson } from "../../src/api/json-file.ts";
import { InvalidField } from "../../src/proofs/inputs/invalid-field.ts";
import { blankError, usesCircomWasm } from "../../src/proofs/systems/circom/blanks.ts";
import { type Abi, RETURN } from "../../src/proofs/systems/noir/abi.ts";
import { fieldOf, pinnedWords } from "../../src/proofs/systems/noir/values.ts";

/** The largest file that we read just to look for blank signals. */
const SIGNALS_BYTES_MAX = 16 * 2 ** 20;

/**
 * Parses a JSON or TOML file, or returns undefined if it is too large or in another format. That isn't an
 * error, because the prover may use its own format. If the file really is malformed, the pool will report it.
 */
async function contentOf(path: string, bytesMax: number): Promise<unknown> {
  let text = "";
  try {
    if ((await stat(path)).size > bytesMax) return undefined;
    text = decodeText(await readFile(path));
    return text.trimStart().startsWith("{") ? parseExactJson(text) : parseToml(text);
  } catch (error) {
    if (!/\breturn"?\s*[=:.\]]/.test(text)) return undefined;
    throw new Problem(
      `${path} appears to contain a ${RETURN} value, but is neither JSON nor TOML: ${(error as Error).message}.`,
    );
  }
}

/** Rejects blank signals in the file. For a Noir program, returns the file's `return` value instead. */
export async function examineInputFile(path: string | undefined, circuit: CircuitResponse): Promise<unknown> {
  if (path === undefined || circuit.source === "built-in") return undefined;
  if (circuit.system === "noir") return fieldOf(await contentOf(path, constants.MAX_STRING_LENGTH), RETURN);
  if (!usesCircomWasm(circuit)) return undefined;
  const blank = blankError(circuit, await contentOf(path, SIGNALS_BYTES_MAX));
  if (blank !== undefined) throw new Problem(`In ${path}, ${blank.message}.`);
  return undefined;
}

/**
 * Copies the file's `return` value into the inline input, so that it becomes part of the statement.
 * @throws {InvalidField} If the input has a different value.
 */
export function withReturn(input: unknown, returned: unknown, abi: Abi): object {
  const own = fieldOf(input, RETURN) ?? returned;
  const words = (value: unknown, place: string) => pinnedWords(abi, { [RETURN]: value }, place);
  if (isDeepStrictEqual(words(returned, "files.input"), words(own, "input")))
    return { ...(input as object), [RETURN]: own };
  throw new InvalidField(`files.input.${RETURN}`, `differs from input.${RETURN}`);
}
