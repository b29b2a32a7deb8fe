import { readFileSync } from "node:fs";
import { Problem } from "../process/problem.ts";
import { decodeText, parseJson } from "../src/api/json-file.ts";

function orProblem<Content>(file: string, read: () => Content): Content {
  try {
    return read();
  } catch (error) {
    throw new Problem(`${file} cannot be read: ${error instanceof Error ? error.message : String(error)}.`);
  }
}

/** @throws {Problem} if the file cannot be read */
export function readText(file: string): string {
  return orProblem(file, () => decodeText(readFileSync(file)));
}

/** @throws {Problem} if the file cannot be read or is not JSON */
export function readJson(file: string) {
  return orProblem(file, () => parseJson(readFileSync(file)));
}
