/** Looks into the file `input` of `--file`, which the router cannot read, for what the router would find in an inline input. */
import { constants } from "node:buffer";
import { readFile, stat } from "node:fs/promises";
import { isDeepStrictEqual } from "node:util";
import { Problem } from "../../process/problem.ts";
import { parseToml } from "../../process/toml.ts";
import type { CircuitAnswer } from "../../src/api/circuits.ts";
import { decodeText, parseExactJson } from "../../src/api/json-file.ts";
import { blankWarnings } from "../../src/proofs/signal-input.ts";
import { factsOf } from "../../src/proofs/systems/catalog.ts";
import { type Abi, RETURN } from "../../src/proofs/systems/noir/abi.ts";
import { fieldOf, pinnedWords } from "../../src/proofs/systems/noir/values.ts";
import { InvalidField } from "../../src/proofs/systems/system.ts";
import { warn } from "../terminal/output.ts";

/** A file is read only for warnings up to this size. */
const SIGNALS_BYTES_MAX = 16 * 2 ** 20;

/** Returns undefined for a file that is too large or no text. A prover may have its own format, or the pool says what is wrong. */
async function contentOf(path: string, bytes_max: number): Promise<unknown> {
  let text = "";
  try {
    if ((await stat(path)).size > bytes_max) return undefined;
    text = decodeText(await readFile(path));
    return text.trimStart().startsWith("{") ? parseExactJson(text) : parseToml(text);
  } catch (error) {
    if (!/\breturn"?\s*[=:.\]]/.test(text)) return undefined;
    throw new Problem(
      `${path} appears to contain a ${RETURN} value, but is neither JSON nor TOML: ${(error as Error).message}.`,
    );
  }
}

/** Warns of the file's blank signals, and returns the `return` that it has for a Noir program. */
export async function examineInputFile(path: string | undefined, circuit: CircuitAnswer): Promise<unknown> {
  if (path === undefined || circuit.source === "built-in") return undefined;
  if (circuit.system === "noir") return fieldOf(await contentOf(path, constants.MAX_STRING_LENGTH), RETURN);
  if (factsOf(circuit.system)?.input === "signals")
    for (const text of blankWarnings(await contentOf(path, SIGNALS_BYTES_MAX))) warn(`In ${path}, ${text}`);
  return undefined;
}

/** Repeats the file's `return` in the input, which makes it a part of the statement. @throws {InvalidField} */
export function withReturn(input: unknown, returned: unknown, abi: Abi): object {
  const own = fieldOf(input, RETURN) ?? returned;
  const words = (value: unknown, place: string) => pinnedWords(abi, { [RETURN]: value }, place);
  if (isDeepStrictEqual(words(returned, "files.input"), words(own, "input")))
    return { ...(input as object), [RETURN]: own };
  throw new InvalidField(`files.input.${RETURN}`, `differs from input.${RETURN}`);
}
