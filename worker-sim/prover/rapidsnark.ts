/** Groth16 on BN254 by rapidsnark's `prover`, or by any program with the same four arguments. A thread calculates the witness. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { constants, setPriority } from "node:os";
import { join, resolve } from "node:path";
import { signalGroup } from "../../process/guard.ts";
import { type Result, readResult } from "../commands/result.ts";
import { createTail } from "../commands/run-command.ts";
import { readProvingKey } from "./binary-files.ts";
import { builtInFiles } from "./built-in-files.ts";
import { ProverError } from "./prover-error.ts";
import type { ThreadJob } from "./thread-job.ts";
import type { Threads } from "./threads.ts";

export interface Rapidsnark {
  /** An absolute path. */
  readonly program: string;
  /** A witness is in this directory while it is proved. */
  readonly scratch: string;
  readonly env: NodeJS.ProcessEnv;
}

/** Undefined for a circuit that rapidsnark cannot prove. Rejects with `ProverError` or an `AbortError`. */
export async function proveNatively(
  rapidsnark: Rapidsnark,
  run: Threads["run"],
  job: ThreadJob,
  signal: AbortSignal,
): Promise<(Result & { readonly duration_ms: number }) | undefined> {
  const began_ms = performance.now();
  const { zkey } = job.files ?? builtInFiles(job.circuit);
  // The thread reports a key that cannot be read.
  const key = (await readProvingKey(zkey).catch(() => undefined))?.verifying_key;
  if (key?.protocol !== "groth16" || key.curve !== "bn128") return undefined;
  // 0.0.8 makes the proof and then fails: its buffer is one byte too short for the `null` that stands for no signals.
  if (key.nPublic === 0) return undefined;
  const scratch = resolve(rapidsnark.scratch);
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  const directory = await mkdtemp(join(scratch, "proof-"));
  try {
    const witness_file = join(directory, "witness.wtns");
    const paths = { proof: join(directory, "proof.json"), public: join(directory, "public.json") };
    await run({ ...job, witness_file, for_zkey: true }, signal);
    await execute(rapidsnark, [resolve(zkey), witness_file, paths.proof, paths.public], signal);
    const result = await readResult(key.protocol, paths, "").catch((cause: Error) => {
      // rapidsnark does not check its writes.
      const message = `RAPIDSNARK left no proof; the disk may be full. ${cause.message}`;
      throw new ProverError("no-proof", message, { cause, fault: "machine" });
    });
    return { ...result, duration_ms: Math.round(performance.now() - began_ms) };
  } finally {
    await rm(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Without the guard process of commands, whose start takes as long as a small proof. The program ends by itself. */
async function execute(
  { program, env }: Rapidsnark,
  args: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  signal.throwIfAborted();
  // Detached, so that Ctrl-C in a terminal lets the pool finish its proofs.
  const child = spawn(program, args, { env, stdio: ["ignore", "ignore", "pipe"], detached: true });
  const { pid } = child;
  if (pid === undefined) {
    const [error] = await once(child, "error");
    throw new ProverError("not-started", `RAPIDSNARK could not be started: ${error.message}.`);
  }
  try {
    setPriority(pid, constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // The pool has a lower priority already.
  }
  const tail = createTail(undefined);
  child.stderr.setEncoding("utf8").on("data", tail.take);
  const kill = () => signalGroup(pid, "SIGKILL");
  signal.addEventListener("abort", kill);
  await once(child, "close").finally(() => signal.removeEventListener("abort", kill));
  signal.throwIfAborted();
  const { exitCode, signalCode } = child;
  if (exitCode === 0) return;
  throw new ProverError(
    exitCode === null ? `killed-${signalCode}` : `exit-${exitCode}`,
    `RAPIDSNARK failed. ${tail.text()}`.trim(),
  );
}
