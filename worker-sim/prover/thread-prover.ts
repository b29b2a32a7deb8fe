// Runs proofs in worker threads, so that the main thread can keep sending heartbeats, and a crash affects
// only one proof. Each thread proves one task at a time. Requires Node.

import { circuitsOf } from "../../src/proofs/built-in/index.ts";
import { noop } from "../../src/proofs/built-in/noop/circuit.ts";
import type { ArtifactCache } from "../artifacts/cache.ts";
import { type ProofJob, parseSecrets, witnessInput } from "../contract/proof-job.ts";
import type { Proved, Prover } from "../contract/prover.ts";
import { RunningWork } from "../contract/running-work.ts";
import { ProverError } from "../failures/prover-error.ts";
import { type ConfirmsWrongWitness, diagnosingProver } from "./dispatch/diagnosis.ts";
import { type BuiltInOptions, startThreads, type Threads } from "./dispatch/threads.ts";
import { filesOf, type RegisteredCircuit, threadJobOf } from "./downloads/registered-circuit.ts";
import { fetchTaskFiles } from "./downloads/task-files.ts";
import { BUILT_IN_READER, requireAllRead } from "./downloads/unread-parts.ts";
import { createNoirProver, noirJobOf, requireNoir } from "./noir/prover.ts";
import { type ChoiceOptions, createProverChoice } from "./prover-choice.ts";
import { proveNatively, type Rapidsnark } from "./rapidsnark.ts";
import type { TaskFiles, ThreadJob } from "./thread-job.ts";

/** A prover whose circuits can be added and removed at runtime. */
export interface OpenProver extends Prover {
  /** Adds a registered circuit, or updates its URLs. */
  add(circuit: RegisteredCircuit): void;
  remove(name: string): void;
}

export interface ThreadProver extends OpenProver, Pick<Threads, "triesBuiltIn" | "assist"> {
  /** The number of threads. */
  readonly size: number;
}

export interface ProverOptions extends ChoiceOptions {
  /** The number of concurrent proofs. There is no benefit in running more than one per core. */
  readonly threads: number;
  /** How many cores one proof may use if they are idle. Defaults to all cores. */
  readonly cores?: number | undefined;
  /** Overrides `cores` for the built-in prover and snarkjs, whose threads use this process's memory. */
  readonly thread_cores?: number | undefined;
  /** The names of the built-in circuits to serve. Defaults to all of them. */
  readonly circuits?: readonly string[];
  /** Provides the files of registered circuits, which can't be proved without it. */
  readonly cache?: ArtifactCache;
  readonly rapidsnark?: Rapidsnark | undefined;
  readonly built_in?: BuiltInOptions;
  /**
   * Enables diagnosis of failed proofs. If omitted, a wrong witness or a mismatched wasm fails as `no-proof`,
   * and the task is retried.
   */
  readonly confirmsWrongWitness?: ConfirmsWrongWitness;
  /**
   * Where to write the `log()` output of registered circuits. It contains private values, so only `--try`
   * sets this.
   */
  readonly logFile?: string;
}

const known = circuitsOf({ bench: true });

/** All built-in circuits. */
export const servedCircuits: readonly string[] = [...known.keys()];

export function createProver({
  threads,
  cores,
  thread_cores = cores,
  circuits = servedCircuits,
  cache,
  rapidsnark,
  built_in,
  confirmsWrongWitness,
  logFile,
  ...choiceOptions
}: ProverOptions): ThreadProver {
  const served = circuits.flatMap((name) => known.get(name) ?? []);
  if (served.length !== circuits.length) throw new Error(`no such circuit among ${circuits.join(", ")}`);
  const registered = new Map<string, RegisteredCircuit>();
  const zkeys = new Map<string, string>();
  const started = startThreads(threads, thread_cores, built_in);
  const { triesBuiltIn, forget, close } = started;
  const withLog = <Job extends ThreadJob>(job: Job): Job =>
    logFile && job.wasm_sha256 ? { ...job, log_file: logFile, original_wasm: true } : job;
  const run: Threads["run"] = (job, ...rest) => started.run(withLog(job), ...rest);
  const assist: Threads["assist"] = (order, signal) =>
    started.assist(order.operation === "write-witness" ? withLog(order) : order, signal);
  const proveOrBlame = confirmsWrongWitness && diagnosingProver({ run, forget }, confirmsWrongWitness);
  const proveWithChoice = createProverChoice(triesBuiltIn, choiceOptions);
  const programs = new RunningWork();
  const proveNoir = createNoirProver(assist, cores);

  async function threadJob(job: ProofJob, taskFiles: TaskFiles | undefined): Promise<ThreadJob> {
    const { circuit: name, task_id, attempt = 1, input, max_runtime_ms } = job;
    const circuit = registered.get(name);
    if (circuit === undefined || cache === undefined)
      return { circuit: name, task_id, attempt, input, max_runtime_ms };
    const { wasm, zkey } = await filesOf(circuit, cache);
    if (((wasm ?? taskFiles?.witness) === undefined && !circuit.witness_only) || zkey === undefined) {
      throw new ProverError("files-missing", `circuit ${name} is registered without wasm or zkey`);
    }
    zkeys.set(name, zkey);
    return { ...threadJobOf(circuit, job, { wasm, zkey }), task_files: taskFiles, attempt, max_runtime_ms };
  }

  const prover: ThreadProver = {
    get circuits() {
      return [...served, ...registered.values()].map(({ name, vk_hash }) => ({ name, vk_hash }));
    },
    add(circuit) {
      if (circuit.system === "noir") requireNoir(circuit);
      registered.set(circuit.name, circuit);
    },
    remove(name) {
      registered.delete(name);
      forget(zkeys.get(name) ?? "");
      zkeys.delete(name);
    },
    size: threads,
    triesBuiltIn,
    takesTurn: ({ circuit, files }) => files !== undefined && circuit !== noop.name,
    async prove(job, { signal, files, hashes, turn, beforeSnarkjs, offTheClock } = {}) {
      const { circuit } = job;
      if (!circuits.includes(circuit) && !registered.has(circuit)) {
        throw new ProverError("unknown-circuit", `this prover does not serve ${JSON.stringify(circuit)}`);
      }
      signal?.throwIfAborted();
      if (circuit === noop.name) return proveNothing(job);
      const own = registered.get(circuit);
      if (job.files !== undefined && files === undefined) {
        if (own !== undefined) requireAllRead(BUILT_IN_READER, own, job);
        if (cache === undefined) throw new ProverError("files-missing", "this prover cannot download files");
        const abortSignal = AbortSignal.any([signal ?? programs.signal, programs.signal]);
        return cache.attempt(async (directory) => {
          const hashes = new Map<string, string>();
          const fetched = await fetchTaskFiles(cache, job, directory, abortSignal, turn, hashes);
          await turn?.begin();
          return prover.prove(job, {
            signal: abortSignal,
            files: fetched,
            beforeSnarkjs,
            offTheClock,
            hashes,
          });
        });
      }
      if (own?.system === "noir" && cache !== undefined) {
        const order = { ...noirJobOf(own, job, await filesOf(own, cache), files), offTheClock };
        return programs.run(signal, (either) =>
          cache.attempt((directory) => proveNoir(order, directory, either)),
        );
      }
      const order = { ...(await threadJob(job, files)), offTheClock };
      async function inThread(): Promise<Proved> {
        const response = await (proveOrBlame?.({
          job,
          order,
          zkeySha256: own?.artifacts.zkey?.sha256,
          witnessSha256: order.task_files && hashes?.get("witness"),
          signal: signal ?? programs.signal,
          beforeSnarkjs,
        }) ?? run(order, signal, beforeSnarkjs));
        if (response.type !== "proved") throw new Error(`a thread returned ${response.type}`);
        const { proof, public_inputs, duration_ms } = response;
        return { proof, public_inputs, duration_ms };
      }
      const natively =
        rapidsnark &&
        (() => programs.run(signal, (either) => proveNatively(rapidsnark, assist, order, either)));
      return proveWithChoice(order, { inThread, natively });
    },
    assist,
    async close() {
      await programs.close();
      await close();
    },
  };
  return prover;
}

/** Proves the benchmark's empty circuit, which needs no thread. */
function proveNothing(job: ProofJob): Proved {
  witnessInput(job);
  return { proof: {}, public_inputs: [parseSecrets(job.input).context], duration_ms: 0 };
}
