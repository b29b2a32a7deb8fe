/**
 * Reads the result of a command: the files that snarkjs, rapidsnark and gnark write, or a JSON object among
 * the lines on stdout.
 */

import { isUtf8 } from "node:buffer";
import { closeSync, constants, fstatSync, openSync, readFileSync, statSync } from "node:fs";
import type { z } from "zod";
import { parseJson } from "../../src/api/json-file.ts";
import { factsOf, hasResultFile } from "../../src/proofs/systems/catalog.ts";
import { systemNamed } from "../../src/proofs/systems/index.ts";
import { protocolNamed } from "../../src/proofs/systems/protocols.ts";
import { ProverError } from "../failures/prover-error.ts";
import { objectsIn } from "./json-in-log.ts";
import { RESULT_BYTES_MAX } from "./run-command.ts";

export interface Result {
  readonly proof: Record<string, unknown>;
  readonly public_inputs: readonly string[];
}

/**
 * Reads the proof from the command's output files or, if there is no proof file, from its stdout.
 *
 * @throws {ProverError} With the code `no-proof`, if the result is missing or malformed.
 */
export async function readResult(
  system: string,
  paths: { readonly proof: string; readonly public: string },
  stdout: string,
): Promise<Result> {
  const output = systemNamed(system)?.output;
  if (output === undefined) throw noProof(`this version of the pool can't read ${system} proofs`);
  const binary = protocolNamed(system)?.dialect !== undefined;
  const proof = readContent(paths.proof, binary);
  if (proof === undefined) return parseOutput(output, fromStdout(output, stdout));
  if (factsOf(system)?.states !== "signals") return parseOutput(output, proof);
  const signals = readContent(paths.public, binary);
  // rapidsnark writes null for a circuit without public signals.
  const files = output.safeParse({ proof, public_inputs: signals === null ? [] : signals });
  if (files.success) return files.data;
  const unreadable = files.error.issues.find(({ code }) => code === "custom");
  if (unreadable !== undefined) throw noProof(`public.json ${unreadable.message}`);
  throw noProof("proof.json is not an object, or public.json is not a list of strings");
}

/**
 * Whether an object printed to stdout is a result. Always false for proof systems whose results must be
 * written to a file.
 */
export function isPrintedResult(system: string, object: unknown): boolean {
  return !hasResultFile(system) && systemNamed(system)?.output.safeParse(object).success === true;
}

function parseOutput<Schema extends z.ZodType>(schema: Schema, output: unknown): z.output<Schema> {
  const { success, data, error } = schema.safeParse(output);
  if (success) return data;
  const [issue] = error.issues;
  throw noProof(`the output has the wrong format (${issue?.path.join(".") || "object"}: ${issue?.message})`);
}

/**
 * Returns the last JSON object in stdout that matches the schema. If none does, it returns the last object,
 * so that the validation error can explain what is missing.
 */
function fromStdout(schema: z.ZodType, stdout: string): unknown {
  const objects = [...objectsIn(stdout)];
  const found = objects.findLast((object) => schema.safeParse(object).success) ?? objects.at(-1);
  if (found === undefined) throw noProof("there is no proof.json, and stdout has no JSON object");
  return found;
}

/**
 * Parses a JSON file, or returns undefined if it doesn't exist. If `binary` is set, a non-text file is
 * returned as a 0x-prefixed hex string. The file is small and was just written, so we read it synchronously,
 * which frees the slot sooner.
 */
function readContent(path: string, binary: boolean): unknown {
  const file = openIfExists(path);
  if (file === undefined) return undefined;
  try {
    const stats = fstatSync(file);
    if (!stats.isFile() || stats.size > RESULT_BYTES_MAX) {
      throw noProof(`${path} isn't a regular file, or is larger than ${RESULT_BYTES_MAX} bytes`);
    }
    return contentOf(path, readFileSync(file), binary);
  } finally {
    closeSync(file);
  }
}

function openIfExists(path: string): number | undefined {
  try {
    // Avoid the cost of an exception for a program that prints its result.
    if (statSync(path, { throwIfNoEntry: false }) === undefined) return undefined;
    // Opening a pipe would otherwise block the pool.
    return openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return undefined;
    throw noProof(`${path} cannot be read (${code})`);
  }
}

function contentOf(path: string, bytes: Buffer, binary: boolean): unknown {
  try {
    return parseJson(bytes);
  } catch (error) {
    // Treat anything that starts with a bracket as text, because rapidsnark pads its JSON with NUL bytes, and
    // gnark's binary files never start that way.
    const isText = /^[[{]/.test(bytes.toString("latin1", 0, 1)) || (isUtf8(bytes) && !bytes.includes(0));
    if (binary && !isText) return `0x${bytes.toString("hex")}`;
    if (error instanceof SyntaxError) throw noProof(`${path} is not JSON`);
    throw error;
  }
}

function noProof(reason: string): ProverError {
  return new ProverError("no-proof", `The command exited with code 0, but ${reason}.`);
}
