import { readFileSync } from "node:fs";
import { decodeText, parseJson } from "../../src/api/json-file.ts";
import { Problem } from "../problem.ts";
import { sentence } from "../sentence.ts";
import { describeError } from "../system-error.ts";

function read<Content>(file: string, decode: (bytes: Uint8Array) => Content): Content {
  try {
    return decode(readFileSync(file));
  } catch (error) {
    if (decode === parseJson && error instanceof SyntaxError)
      throw new Problem(`${file} is not valid JSON (${error.message}).`);
    throw new Problem(sentence(describeError(error, file)));
  }
}

/**
 * Reads a UTF-8 or UTF-16 text file.
 *
 * @throws {Problem} If the file can't be read.
 */
export function readText(file: string): string {
  return read(file, decodeText);
}

/**
 * Reads and parses a JSON file.
 *
 * @throws {Problem} If the file can't be read or isn't valid JSON.
 */
export function readJson(file: string) {
  return read(file, parseJson);
}
