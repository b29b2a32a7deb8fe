/** What a command hands over: the files that snarkjs and rapidsnark write, or one JSON object on stdout. */

import { open } from "node:fs/promises";
import type { z } from "zod";
import { factsOf } from "../../src/proofs/systems/catalog.ts";
import { systemNamed } from "../../src/proofs/systems/index.ts";
import { ProverError } from "../prover/index.ts";
import { RESULT_BYTES_MAX } from "./run-command.ts";

export interface Result {
  readonly proof: Record<string, unknown>;
  readonly public_inputs: readonly string[];
}

/** @throws {ProverError} `no-proof` */
export async function readResult(
  system: string,
  paths: { readonly proof: string; readonly public: string },
  stdout: string | undefined,
): Promise<Result> {
  const output = systemNamed(system)?.output;
  if (output === undefined) throw noProof(`this version cannot read proofs of the system ${system}`);
  const proof = await readJson(paths.proof);
  if (proof === undefined) return parsed(output, fromStdout(stdout));
  if (factsOf(system)?.kind !== "circuit") return parsed(output, proof);
  const files = output.safeParse({ proof, public_inputs: await readJson(paths.public) });
  if (files.success) return files.data;
  throw noProof("proof.json is not an object, or public.json is not a list of strings");
}

function parsed<Schema extends z.ZodType>(schema: Schema, output: unknown): z.output<Schema> {
  const { success, data, error } = schema.safeParse(output);
  if (success) return data;
  const [issue] = error.issues;
  throw noProof(`the output is not as expected (${issue?.path.join(".") || "object"}: ${issue?.message})`);
}

function fromStdout(stdout: string | undefined): unknown {
  if (stdout === undefined) throw noProof(`stdout has more than ${RESULT_BYTES_MAX} bytes`);
  try {
    return JSON.parse(stdout);
  } catch {
    throw noProof("there is no proof.json, and stdout is not one JSON object");
  }
}

/** Undefined when there is no such file. */
async function readJson(path: string): Promise<unknown> {
  const file = await open(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return undefined;
    throw noProof(`${path} cannot be read (${error.code})`);
  });
  if (file === undefined) return undefined;
  try {
    const stats = await file.stat();
    if (!stats.isFile() || stats.size > RESULT_BYTES_MAX) {
      throw noProof(`${path} is not a file of at most ${RESULT_BYTES_MAX} bytes`);
    }
    return JSON.parse(await file.readFile("utf8"));
  } catch (error) {
    if (error instanceof SyntaxError) throw noProof(`${path} is not JSON`);
    throw error;
  } finally {
    await file.close();
  }
}

function noProof(reason: string): ProverError {
  return new ProverError("no-proof", `The command ended with exit code 0, but ${reason}.`);
}
