/** Reads one input, as the user wrote it: the fields of the circuit, or a whole request with `input` in it. */
import { readFileSync } from "node:fs";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { parseToml } from "../../process/toml.ts";
import { parseExactJson } from "../../src/api/json-file.ts";
import { ExactNumber } from "../../src/proofs/exact-numbers.ts";

const A_LIST = "must be a JSON object, and is a list";

export const isProverToml = (name: string): boolean => /\.toml$/i.test(name);

/** @throws {SyntaxError} whose message continues a sentence like "The input …", and quotes nothing of it */
export function parseInput(source: Uint8Array | string): object {
  let value: unknown;
  try {
    value = parseExactJson(source);
  } catch (error) {
    throw new SyntaxError(`is not valid JSON (${error instanceof Error ? error.message : String(error)})`);
  }
  if (Array.isArray(value)) throw new SyntaxError(A_LIST);
  if (typeof value !== "object" || value === null || value instanceof ExactNumber)
    throw new SyntaxError("must be a JSON object");
  return value;
}

/** A TOML file is always a bare input, like Noir's Prover.toml. @throws {SyntaxError} as {@link parseInput} does */
export function parseInputFile(name: string, source: Uint8Array | string): object {
  if (!isProverToml(name)) return parseInput(source);
  try {
    return { input: parseToml(source) };
  } catch (error) {
    throw error instanceof SyntaxError ? new SyntaxError(`is not valid TOML (${error.message})`) : error;
  }
}

function contentOf(argument: string): Uint8Array | string {
  if (argument !== "-" && !argument.startsWith("@")) return argument;
  try {
    return readFileSync(argument === "-" ? 0 : argument.slice(1));
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "EISDIR")
      throw new UsageProblem(`${argument.slice(1)} is a folder: submit its files with --each and --out.`);
    throw new Problem(`${argument} cannot be read: ${message}.`);
  }
}

/** @param argument JSON, `@file`, or `-` for standard input */
export function readInput(argument: string): object {
  const content = contentOf(argument);
  try {
    return argument.startsWith("@") ? parseInputFile(argument, content) : parseInput(content);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    if (/^@.*\.toml$/is.test(argument)) throw new UsageProblem(`${argument.slice(1)} ${error.message}.`);
    const advice =
      error.message === A_LIST || /\.(jsonl|ndjson|csv)$/i.test(argument)
        ? "submit a file of many inputs with --each and --out"
        : `use '{"leaves":["0x12"]}', @file, or - for standard input`;
    throw new UsageProblem(`The input ${error.message}: ${advice}.`);
  }
}
