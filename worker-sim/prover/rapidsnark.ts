/** Groth16 on BN254 by rapidsnark's `prover`, or by any program with the same four arguments. A thread calculates the witness. */

import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import { type Result, readResult } from "../subprocess/read-result.ts";
import { isOnBn254, readProvingKey } from "./files/binary-files.ts";
import { zkeyOf } from "./files/built-in-files.ts";
import type { CoreSets } from "../machine/core-sets.ts";
import { execute } from "../subprocess/native-program.ts";
import { ProverError } from "../failures/prover-error.ts";
import type { ThreadJob } from "./thread-job.ts";
import type { Threads } from "./dispatch/threads.ts";

export interface Rapidsnark {
  /** The path of the program is absolute. */
  readonly program: string;
  /** A witness is in this directory while it is proved. */
  readonly scratch: string;
  readonly env: NodeJS.ProcessEnv;
  /** rapidsnark has no setting for the number of its threads. */
  readonly core_sets?: CoreSets | undefined;
}

export async function suitsRapidsnark(zkey: string): Promise<boolean> {
  // The thread reports a key that cannot be read.
  const header = await readProvingKey(zkey).catch(() => undefined);
  // rapidsnark 0.0.8 makes the proof and then fails: its buffer is one byte too short for the `null` that stands for no signals.
  return header !== undefined && isOnBn254(header) && header.verifying_key.nPublic > 0;
}

/** Returns undefined for a circuit that rapidsnark cannot prove. Rejects with `ProverError` or an `AbortError`. */
export async function proveNatively(
  rapidsnark: Rapidsnark,
  run: Threads["run"],
  job: ThreadJob,
  signal: AbortSignal,
): Promise<(Result & { readonly duration_ms: number }) | undefined> {
  const began_ms = performance.now();
  const zkey = zkeyOf(job);
  if (!(await suitsRapidsnark(zkey))) return undefined;
  const scratch = resolve(rapidsnark.scratch);
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  const directory = await mkdtemp(join(scratch, "proof-"));
  try {
    const witness_file = join(directory, "witness.wtns");
    const paths = { proof: join(directory, "proof.json"), public: join(directory, "public.json") };
    await run({ ...job, witness_file, for_zkey: true }, signal);
    const command = [rapidsnark.program, resolve(zkey), witness_file, paths.proof, paths.public];
    const start = (prefix: readonly string[]) => {
      const [program = "", ...args] = [...prefix, ...command];
      return execute({ title: "RAPIDSNARK", program, env: rapidsnark.env }, args, signal);
    };
    await (rapidsnark.core_sets?.within(start) ?? start([]));
    const result = await readResult("groth16", paths, "").catch((cause: Error) => {
      // rapidsnark does not check its writes.
      const message = `RAPIDSNARK wrote no proof; the disk may be full. ${cause.message}`;
      throw new ProverError("no-proof", message, { cause, fault: "machine" });
    });
    await run({ ...job, input: undefined, to_verify: result }, signal);
    return { ...result, duration_ms: Math.round(performance.now() - began_ms) };
  } finally {
    await rm(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}
