// The proving threads of a pool. Each does one job at a time, so that a crash or a cancellation ends only this job.
//
// Jobs go to the first thread whenever it is free. Only this one may start snarkjs's own threads, one for each core, and it uses
// them while there are fewer jobs than cores. So one proof takes all cores that the others leave, and N slots have at most
// N threads plus one per core and curve.

import { EventEmitter, once } from "node:events";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { Piscina } from "piscina";
import { ProverError } from "./prover-error.ts";
import type { ThreadAnswer, ThreadJob, ThreadOrder, ThreadResult } from "./thread-job.ts";

export interface Threads {
  /** Waits for a free thread. Rejects with `ProverError` or an `AbortError`. */
  run(job: ThreadJob, signal?: AbortSignal): Promise<ThreadResult>;
  close(): Promise<void>;
}

function startGroup(size: number) {
  const pool = new Piscina<ThreadOrder, ThreadAnswer>({
    filename: fileURLToPath(import.meta.url.replace(/threads(?=\.[jt]s$)/, "thread")),
    minThreads: size,
    maxThreads: size,
    concurrentTasksPerWorker: 1,
  });
  return { pool, free: size };
}

export function startThreads(count: number, cores: number = availableParallelism()): Threads {
  const groups = [1, count - 1].filter((size) => size > 0).map(startGroup);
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
      let answer: ThreadAnswer;
      try {
        if (closed) throw wasClosed();
        const spread = group === groups[0] && running < cores;
        answer = await group.pool.run({ ...job, cores: spread ? cores : 1 }, { signal: signal ?? null });
      } catch (cause) {
        if (cause instanceof Error && cause.name === "AbortError") throw cause;
        if (closed) throw wasClosed();
        const message = `proving ${job.circuit} for task ${job.task_id} failed: ${String(cause)}`;
        throw new ProverError("prover-crashed", message, { cause });
      } finally {
        group.free++;
        running--;
        events.emit("free");
      }
      if (answer.type === "failed") throw new ProverError(answer.code, answer.message);
      return answer;
    },
    async close() {
      closed = true;
      await Promise.all(groups.map(({ pool }) => pool.destroy()));
    },
  };
}
