/** Parses registered circuits, and prepares their inputs and files for provers. */

import { basename } from "node:path";
import * as z from "zod";
import { identifier } from "../../../src/api/fields.ts";
import { parseExactJson } from "../../../src/api/json-file.ts";
import type { ListedInput } from "../../../src/proofs/inputs/input-list.ts";
import { elementNames, rootOf } from "../../../src/proofs/inputs/signal-input.ts";
import { factsOf } from "../../../src/proofs/systems/catalog.ts";
import { fileExtension } from "../../../src/proofs/systems/fields.ts";
import type { Abi } from "../../../src/proofs/systems/noir/abi.ts";
import type { Artifact, ArtifactCache } from "../../artifacts/cache.ts";
import { symbolicLink } from "../../artifacts/links.ts";
import { ArtifactProblem } from "../../artifacts/problem.ts";
import type { AdmissionHandle } from "../../contract/admission-handle.ts";
import type { ProofJob } from "../../contract/proof-job.ts";
import { ProverError } from "../../failures/prover-error.ts";
import type { CircuitFiles } from "../files/built-in-files.ts";
import type { ThreadJob } from "../thread-job.ts";
import { downloadEach } from "./download-each.ts";
import { asMissingFiles } from "./missing-files.ts";

const artifact = z.object({
  url: z.url(),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  bytes: z.number().int().positive(),
});

/** One entry in the response to `GET /api/v1/circuits`. */
export const registeredCircuit = z.object({
  source: z.literal("registered"),
  name: identifier,
  vk_hash: z.string(),
  system: z.string(),
  /** Lists omit the key, so a pool reads it separately for the circuits that need it. */
  verifying_key: z.object({ curve: z.string() }).optional().catch(undefined),
  /** Set only for SP1 programs. */
  program_vkey: z.string().optional(),
  signals: z
    .array(z.object({ name: z.string(), from: z.string().optional(), count: z.number().optional() }))
    .default([]),
  inputs: z.array(z.object({ name: z.string(), count: z.number() })).optional(),
  /**
   * The next three fields are set only for Noir programs: the ABI, bb's verifier target, and the circuit
   * size.
   */
  abi: z.custom<Abi>().optional(),
  target: z.string().optional(),
  rows: z.number().optional(),
  /** Set if the circuit has no `wasm`, in which case each task must supply its own witness. */
  witness_only: z.boolean().optional(),
  /** Files that provers need, by name. */
  artifacts: z
    .record(
      z.string().regex(/^[a-z][a-z0-9_-]{0,31}$/),
      artifact.extend({
        file_id: z.string().optional(),
        bytes: z.int().min(0),
        extension: fileExtension.optional(),
      }),
    )
    .default({}),
});
export type RegisteredCircuit = z.output<typeof registeredCircuit>;

/**
 * Returns the submitted input with its numbers at full precision, plus `context` if the circuit has a signal
 * for it.
 */
export function inputOf(circuit: RegisteredCircuit, job: ProofJob): Record<string, unknown> {
  const { input_json, context } = job;
  const input: unknown = input_json === undefined ? job.input : parseExactJson(input_json);
  if (typeof input !== "object" || input === null) {
    throw new ProverError("invalid-input", "the task's input is not an object");
  }
  const signal = circuit.signals.find(({ from }) => from === "context");
  return { ...input, ...(signal === undefined ? {} : { [signal.name]: context }) };
}

export interface CircuitJob extends ThreadJob {
  /** The curve that the circuit's verifying key names, if the pool has read that key. */
  readonly curve?: string | undefined;
}

/** Returns the fields of the input buses whose names are known, in circom's order. */
export function busFieldsOf({ inputs, signals }: RegisteredCircuit): readonly ListedInput[] {
  return (inputs ?? signals).flatMap(({ name, count = 1 }) => (name === rootOf(name) ? [] : { name, count }));
}

export function threadJobOf(circuit: RegisteredCircuit, job: ProofJob, files?: CircuitFiles): CircuitJob {
  const inputs = new Set(elementNames(circuit.signals.filter(({ from }) => from !== undefined)));
  const expected = elementNames(circuit.signals).map((name, i) => ({
    name,
    is_input: inputs.has(name),
    value: job.public_inputs?.[i] ?? null,
  }));
  return {
    circuit: circuit.name,
    task_id: job.task_id,
    input: inputOf(circuit, job),
    ...(files && { files }),
    wasm_sha256: circuit.artifacts.wasm?.sha256,
    inputs: circuit.inputs,
    bus_fields: busFieldsOf(circuit),
    curve: circuit.verifying_key?.curve,
    expected,
  };
}

/**
 * Returns the file that holds the task's input, if the input refers to one. Only zkVM programs accept large
 * inputs this way.
 */
export function inputFileOf({ system }: RegisteredCircuit, { input }: ProofJob): Artifact | undefined {
  return factsOf(system)?.input === "json-or-file" ? artifact.safeParse(input).data : undefined;
}

/** Downloads a task's input file to `path`. Throws `ProverError` on failure. */
export async function fetchInput(
  cache: ArtifactCache,
  file: Artifact,
  path: string,
  signal: AbortSignal,
  turn?: AdmissionHandle,
): Promise<void> {
  try {
    await cache.place(file, path, signal, turn?.stalled);
  } catch (cause) {
    if (!(cause instanceof ArtifactProblem)) throw cause;
    const { fault } = cause;
    if (!cause.gone) throw new ProverError("files-missing", cause.message, { cause, fault });
    throw new ProverError("input-gone", `${cause.message} Then submit the task again.`, { cause, fault });
  }
}

/**
 * Returns a path to a cached file that ends in `extension`, creating a symlink if needed. Without an
 * extension, it returns `path` unchanged. The path is the same for every attempt, because programs that keep
 * a key loaded identify it by its path. We don't use a hard link, because that would keep the file on disk
 * after the cache has evicted or replaced it.
 */
async function withExtension(path: string, extension: string | undefined): Promise<string> {
  if (extension === undefined) return path;
  await symbolicLink(basename(path), path + extension).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EEXIST") throw error;
  });
  return path + extension;
}

/**
 * Fetches all of a circuit's files through the cache, and returns their paths by name. Throws `ProverError`
 * on failure.
 */
export async function filesOf(
  { artifacts }: RegisteredCircuit,
  cache: ArtifactCache,
): Promise<Readonly<Record<string, string>>> {
  const files = Object.entries(artifacts).map(([name, file]) => ({ name, file, bytes: file.bytes }));
  const paths = Object.fromEntries(files.map(({ name }) => [name, ""]));
  await downloadEach(cache, files, async ({ name, file }) => {
    paths[name] = await withExtension(await cache.take(file), file.extension);
  }).catch(asMissingFiles);
  return paths;
}
