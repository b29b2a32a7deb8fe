// The proving threads of a pool. Each does one job at a time, so that a crash or a cancellation ends only this job.
//
// Jobs go to the first thread whenever it is free. Only this one may start helpers, one for each core, and it uses
// them while there are fewer jobs than cores. So one proof takes all cores that the others leave, and N slots have at most
// N threads plus one per core for the built-in prover, and for each curve of snarkjs.

import { EventEmitter, once } from "node:events";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { setFlagsFromString } from "node:v8";
import { Piscina } from "piscina";
import { zkeyOf } from "./built-in-files.ts";
import { KeptKeys, type KeyReport } from "./groth16/kept-keys.ts";
import { selfTest } from "./groth16/self-test.ts";
import { ProverError } from "./prover-error.ts";
import type { ThreadAnswer, ThreadJob, ThreadOrder, ThreadResult } from "./thread-job.ts";

export interface Threads {
  /** Waits for a free thread. Rejects with `ProverError` or an `AbortError`. */
  run(job: ThreadJob, signal?: AbortSignal): Promise<ThreadResult>;
  /** Frees the memory of a key that is no longer needed. */
  forget(zkey: string): void;
  close(): Promise<void>;
}

export interface BuiltInOptions {
  /** snarkjs makes all proofs. */
  readonly off?: boolean;
  /** Returns the memory that running proofs have not reserved. Without it, keys stay loaded in any number. */
  readonly spareBytes?: () => number;
  readonly onUnusable?: (reason: string) => void;
  /** snarkjs has made a proof at which the built-in prover had failed, and now makes all proofs with this key. */
  readonly onFault?: (circuit: string) => void;
}

function startGroup(size: number) {
  const pool = new Piscina<ThreadOrder, ThreadAnswer>({
    filename: fileURLToPath(import.meta.url.replace(/threads(?=\.[jt]s$)/, "thread")),
    minThreads: size,
    maxThreads: size,
    concurrentTasksPerWorker: 1,
    // An idle thread must hear when it should collect its garbage.
    atomics: "disabled",
  });
  return { pool, free: size };
}

export function startThreads(
  count: number,
  cores: number = availableParallelism(),
  options: BuiltInOptions = {},
): Threads {
  // When threads end, Node 24 can free code of WebAssembly twice, and crash (nodejs/node#66366). Code still goes with its module.
  setFlagsFromString("--no-wasm-code-gc");
  const groups = [1, count - 1].filter((size) => size > 0).map(startGroup);
  const unusable = options.off ? undefined : selfTest();
  if (unusable !== undefined) options.onUnusable?.(unusable);
  const keys = options.off || unusable ? undefined : new KeptKeys(options.spareBytes ?? (() => Infinity));
  /** The paths of the keys at which the built-in prover has failed. */
  const faulty = new Set<string>();
  const events = new EventEmitter().setMaxListeners(0);
  let running = 0;
  let closed = false;
  const wasClosed = () => new DOMException("the prover was closed", "AbortError");

  /** Waits for a thread, and gives it one job. */
  async function order(job: ThreadJob, is_first: boolean, signal?: AbortSignal): Promise<ThreadAnswer> {
    const freeGroup = () => (keys?.is_overdrawn ? undefined : groups.find(({ free }) => free > 0));
    let group = freeGroup();
    for (; group === undefined; group = freeGroup()) await once(events, "free", { signal });
    group.free--;
    running++;
    const isBuiltIn = () => is_first && !faulty.has(zkeyOf(job));
    const use = keys?.begin(isBuiltIn() ? zkeyOf(job) : undefined);
    let report: KeyReport | undefined;
    try {
      // Jobs that arrive together must all count as running before the first one chooses its cores.
      await Promise.resolve();
      if (closed) throw wasClosed();
      const spread = group === groups[0] && running < cores;
      const built_in =
        use && isBuiltIn() ? { key: use.key, cores: spread ? cores - running + 1 : 1 } : undefined;
      let answer = await group.pool.run(
        { ...job, cores: spread ? cores : 1, built_in },
        { signal: signal ?? null },
      );
      if (answer.type === "proved") ({ report, ...answer } = answer);
      return answer;
    } catch (cause) {
      if (cause instanceof Error && cause.name === "AbortError") throw cause;
      if (closed) throw wasClosed();
      const message = `proving ${job.circuit} for task ${job.task_id} failed: ${String(cause)}`;
      throw new ProverError("prover-crashed", message, { cause });
    } finally {
      if (use !== undefined) keys?.end(use, isBuiltIn() ? report : undefined);
      group.free++;
      running--;
      events.emit("free");
    }
  }

  async function prove(job: ThreadJob, is_first: boolean, signal?: AbortSignal): Promise<ThreadResult> {
    const answer = await order(job, is_first, signal);
    if (answer.type === "failed") throw new ProverError(answer.code, answer.message);
    if (answer.type !== "unproved") return answer;
    // snarkjs needs all of the proof's memory. In a job of its own, the loaded key counts as idle, and goes if there is no room.
    const made = await prove(job, false, signal);
    faulty.add(zkeyOf(job));
    keys?.forget(zkeyOf(job));
    options.onFault?.(job.circuit);
    return made;
  }

  return {
    run: (job, signal) => prove(job, true, signal),
    forget: (zkey) => keys?.forget(zkey),
    async close() {
      closed = true;
      await Promise.all([keys?.close(), ...groups.map(({ pool }) => pool.destroy())]);
    },
  };
}
