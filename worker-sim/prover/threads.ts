// The proving threads of a pool. Each does one job at a time, so that a crash or a cancellation ends only this job.
//
// Jobs go to the first thread whenever it is free. Only this one may start helpers, one for each core, and it uses
// them while there are fewer jobs than cores. So one proof takes all cores that the others leave, and N slots have at most
// N threads plus one per core for the built-in prover, and for each curve of snarkjs.

import { EventEmitter, once } from "node:events";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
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
  const groups = [1, count - 1].filter((size) => size > 0).map(startGroup);
  const unusable = options.off ? undefined : selfTest();
  if (unusable !== undefined) options.onUnusable?.(unusable);
  const keys = options.off || unusable ? undefined : new KeptKeys(options.spareBytes ?? (() => Infinity));
  const events = new EventEmitter().setMaxListeners(0);
  let running = 0;
  let closed = false;
  const wasClosed = () => new DOMException("the prover was closed", "AbortError");

  async function takeThread(signal: AbortSignal | undefined): Promise<ReturnType<typeof startGroup>> {
    for (;;) {
      const group = groups.find(({ free }) => free > 0);
      if (group !== undefined) {
        group.free--;
        running++;
        return group;
      }
      await once(events, "free", { signal });
    }
  }

  return {
    async run(job, signal) {
      const group = await takeThread(signal);
      const zkey = zkeyOf(job);
      const kept = keys?.begin(zkey);
      let answer: ThreadAnswer;
      let report: KeyReport | undefined;
      try {
        if (closed) throw wasClosed();
        const spread = group === groups[0] && running < cores;
        const built_in = kept && { ...kept, cores: spread ? cores - running + 1 : 1 };
        answer = await group.pool.run(
          { ...job, cores: spread ? cores : 1, built_in },
          { signal: signal ?? null },
        );
        if (answer.type !== "failed") ({ report, ...answer } = answer);
      } catch (cause) {
        if (cause instanceof Error && cause.name === "AbortError") throw cause;
        if (closed) throw wasClosed();
        const message = `proving ${job.circuit} for task ${job.task_id} failed: ${String(cause)}`;
        throw new ProverError("prover-crashed", message, { cause });
      } finally {
        keys?.end(zkey, report);
        group.free++;
        running--;
        events.emit("free");
      }
      if (answer.type === "failed") throw new ProverError(answer.code, answer.message);
      if (report?.type === "faulty") options.onFault?.(job.circuit);
      return answer;
    },
    forget: (zkey) => keys?.forget(zkey),
    async close() {
      closed = true;
      await Promise.all([keys?.close(), ...groups.map(({ pool }) => pool.destroy())]);
    },
  };
}
