/** Proves Noir programs: a thread calculates the witness with noir_js, and the native bb makes the proof. */

import { join } from "node:path";
import { usableCores } from "../../../process/cgroup.ts";
import { verifyingKeyHash } from "../../../src/proofs/encoding/verifying-key.ts";
import { isRecursive } from "../../../src/proofs/systems/noir/accumulator.ts";
import {
  BB_FORMAT,
  hexOf,
  PROOF_FORMAT,
  TARGET_NAMES,
  type Target,
} from "../../../src/proofs/systems/noir/format.ts";
import type { ProofJob } from "../../contract/proof-job.ts";
import type { Proved } from "../../contract/prover.ts";
import { invalidInput, ProverError } from "../../failures/prover-error.ts";
import type { Threads } from "../dispatch/threads.ts";
import { type RegisteredCircuit, threadJobOf } from "../downloads/registered-circuit.ts";
import type { TaskFiles, ThreadJob } from "../thread-job.ts";
import { openBb } from "./bb.ts";
import { requireNoirPackages } from "./packages.ts";
import { witnessError } from "./witness-errors.ts";

/** The bytes to reserve per circuit row. bb 5 uses 1.6 kB per row for a full circuit of 2^16 rows. */
export const MEMORY_PER_ROW = 2_000;

export interface NoirJob
  extends Pick<ThreadJob, "circuit" | "task_id" | "input" | "task_files" | "expected" | "offTheClock"> {
  readonly target: Target;
  readonly vk_hash: string;
  /** Paths of the circuit's files. */
  readonly program: string;
  readonly crs?: string | undefined;
  /**
   * Whether bb should also verify the proof. By default, it does so only if the client supplied the witness,
   * or if the program verifies other proofs.
   */
  readonly verify?: boolean;
}

/**
 * Proves a Noir job. The witness remains in `directory`, which the caller must remove. Rejects with a
 * `ProverError` or an `AbortError`.
 */
export type ProveNoir = (job: NoirJob, directory: string, signal: AbortSignal) => Promise<Proved>;

/**
 * Checks that this pool can prove a Noir circuit, and returns its verifier target. Throws `ProverError`
 * otherwise.
 */
export function requireNoir({ name, target }: RegisteredCircuit): Target {
  requireNoirPackages();
  const known = TARGET_NAMES.find((one) => one === target);
  if (known === undefined)
    throw new ProverError(
      "unknown-circuit",
      `this pool doesn't support the verifier target of ${name}. Upgrade the pool`,
    );
  return known;
}

/** Builds a Noir job from a task and the local paths of its circuit's files. */
export function noirJobOf(
  circuit: RegisteredCircuit,
  job: ProofJob,
  { program, crs }: Readonly<Record<string, string>>,
  taskFiles: TaskFiles | undefined,
): NoirJob {
  const { name, vk_hash } = circuit;
  if (program === undefined)
    throw new ProverError("files-missing", `circuit ${name} is registered without its program file`);
  return {
    ...threadJobOf(circuit, job),
    task_files: taskFiles,
    target: requireNoir(circuit),
    vk_hash,
    program,
    crs,
  };
}

function assertRegistered({ circuit, target, vk_hash }: NoirJob, key: Uint8Array): void {
  if (verifyingKeyHash({ system: "noir", bb: BB_FORMAT, target, verifying_key: hexOf(key) }) !== vk_hash)
    throw new ProverError(
      "key-mismatch",
      `the key that bb computes for ${circuit} differs from the registered one. ${PROOF_FORMAT}`,
    );
}

/** Creates a Noir prover that divides `cores` among its concurrent proofs. */
export function createNoirProver(assist: Threads["assist"], cores: number = usableCores()): ProveNoir {
  /**
   * Caches verifying keys by `vk_hash` and the circuit's file paths, which contain the files' hashes. The
   * first proof checks the CRS size and computes the key, whose hash confirms that the program and this
   * version of bb match the registered circuit.
   */
  const keys = new Map<string, Uint8Array>();
  let running = 0;

  const prove: ProveNoir = async (job, directory, signal) => {
    const { circuit, target, vk_hash, program, crs, task_files, expected = [] } = job;
    const beganMs = performance.now();
    const witnessFile = task_files?.witness ?? join(directory, "witness.gz");
    if (task_files?.witness === undefined)
      await assist({ ...job, operation: "write-noir-witness", path: witnessFile }, signal);
    const share = Math.max(1, Math.floor(cores / running));
    const bb = await openBb({ target, program, crs, directory, cores: share, signal });
    const identity = [vk_hash, program, crs].join();
    const known = keys.get(identity);
    if (known === undefined && crs !== undefined) await bb.countPoints();
    const { proof, public_inputs, key } = await bb.prove(witnessFile, known).catch(async (error: unknown) => {
      const badWitness = task_files?.witness === undefined ? undefined : witnessError(circuit, error);
      if (badWitness === undefined) throw error;
      // Blame the witness only if bb, the program, the CRS and the disk all work without it.
      assertRegistered(job, await bb.writeKey());
      throw badWitness;
    });
    assertRegistered(job, key);
    keys.set(identity, key);
    const wrong = expected.find(({ value }, i) => value !== null && value !== public_inputs[i]);
    if (wrong !== undefined)
      throw invalidInput(`the public input ${wrong.name} differs from the value that the task expects`);
    // bb generates a proof even for a wrong witness, and noir_js doesn't check inner proofs, so verify the
    // result here. The cluster pauses a pool that delivers invalid proofs.
    const { verify = task_files?.witness !== undefined || isRecursive(proof) } = job;
    const rejection = verify ? await bb.rejection() : undefined;
    if (rejection !== undefined)
      throw invalidInput(`the witness does not satisfy the circuit ${circuit}: ${rejection}`);
    return {
      proof: { proof: hexOf(proof) },
      public_inputs,
      duration_ms: Math.round(performance.now() - beganMs),
    };
  };

  return (job, directory, signal) => {
    running++;
    return prove(job, directory, signal).finally(() => running--);
  };
}
