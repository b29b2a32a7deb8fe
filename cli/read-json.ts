import { readFileSync } from "node:fs";
import { Problem } from "../process/problem.ts";
import { parseJson } from "../src/api/json-file.ts";

/** @throws {Problem} if the file cannot be read or is not JSON */
export function readJson(file: string) {
  try {
    return parseJson(readFileSync(file));
  } catch (error) {
    throw new Problem(`${file} cannot be read: ${error instanceof Error ? error.message : String(error)}.`);
  }
}
