// The proving threads of a pool. Each does one job at a time, so that a crash or a cancellation ends only this job.
//
// The built-in prover gets idle cores from the helper threads of built-in/helpers.ts, whichever thread it runs on. snarkjs starts threads
// of its own, one for each core and curve. To bound their number, only the first proving thread lets it do so, and only while there are
// fewer jobs than cores. Jobs therefore go to the first thread whenever it is free.

import { EventEmitter, once } from "node:events";
import { fileURLToPath } from "node:url";
import { setFlagsFromString } from "node:v8";
import { Piscina } from "piscina";
import { usableCores } from "../../../process/cgroup.ts";
import { Helpers } from "../built-in/helpers.ts";
import type { LoadedKey } from "../built-in/protocols.ts";
import { enableAvx2 } from "../common/avx2.ts";
import { selfTest } from "../common/self-test.ts";
import { createDispatcher, type Dispatcher, type DispatchOptions } from "./dispatch.ts";
import { ProverError } from "../../failures/prover-error.ts";
import type { ThreadAnswer, ThreadJob, ThreadOrder } from "../thread-job.ts";

export type Threads = Dispatcher;

export interface BuiltInOptions extends DispatchOptions {
  /** The built-in prover uses AVX2 where it can. This sets a flag of V8 for the whole process, for good. */
  readonly avx2?: boolean;
  readonly onUnusable?: (reason: string) => void;
}

function startGroup(size: number) {
  const pool = new Piscina<ThreadOrder, ThreadAnswer>({
    filename: fileURLToPath(import.meta.url.replace(/dispatch\/threads(?=\.[jt]s$)/, "thread/main")),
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
  cores: number = usableCores(),
  options: BuiltInOptions = {},
): Threads {
  // When threads end, Node 24 can free code of WebAssembly twice, and crash (nodejs/node#66366). Code still goes with its module.
  setFlagsFromString("--no-wasm-code-gc");
  // When memory is short, V8 13 drops code and compiles it again. The old code would then stay, at 2 MB for each shortage.
  if (Number.parseInt(process.versions.v8, 10) >= 13) setFlagsFromString("--no-flush-liftoff-code");
  if (!options.off && options.avx2) enableAvx2();
  const unusable = options.off ? undefined : selfTest();
  if (unusable !== undefined) options.onUnusable?.(unusable);
  // Each thread and helper pipes its output into these streams, and Node would take so many listeners for a leak.
  for (const stream of [process.stdout, process.stderr]) stream.setMaxListeners(0);
  const groups = [1, count - 1].filter((size) => size > 0).map(startGroup);
  const helpers = new Helpers(cores);
  const events = new EventEmitter().setMaxListeners(0);
  let closed = false;
  const wasClosed = () => new DOMException("the prover was closed", "AbortError");

  /** Waits for a thread, and gives it one job. */
  async function runOnThread(
    job: ThreadJob,
    key: LoadedKey | undefined,
    signal: AbortSignal | undefined,
  ): Promise<ThreadAnswer> {
    const freeGroup = () => groups.find(({ free }) => free > 0);
    let group = freeGroup();
    for (; group === undefined; group = freeGroup()) await once(events, "free", { signal });
    group.free--;
    const { link, end } = helpers.begin();
    try {
      // Jobs that arrive together must all count as running before the first one chooses its cores.
      await new Promise(process.nextTick);
      if (closed) throw wasClosed();
      const spread = group === groups[0] && helpers.running < cores;
      const built_in = key && { key, helpers: link };
      return await group.pool.run(
        { ...job, cores: spread ? cores : 1, built_in },
        { signal: signal ?? null, transferList: key ? [link.port] : [] },
      );
    } catch (cause) {
      if (cause instanceof Error && cause.name === "AbortError") throw cause;
      if (closed) throw wasClosed();
      const message = `proving ${job.circuit} for task ${job.task_id} failed: ${String(cause)}`;
      throw new ProverError("prover-crashed", message, { cause });
    } finally {
      await end();
      group.free++;
      events.emit("free");
    }
  }

  const dispatcher = createDispatcher(runOnThread, {
    ...options,
    off: options.off || unusable !== undefined,
  });
  return {
    ...dispatcher,
    async close() {
      closed = true;
      await Promise.all([dispatcher.close(), helpers.close(), ...groups.map(({ pool }) => pool.destroy())]);
    },
  };
}
