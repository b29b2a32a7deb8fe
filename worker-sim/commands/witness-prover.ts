/**
 * Wraps the pool's own prover to support entries in the provers file that have `witness` but no `run`. The
 * command replaces the circuit's wasm, so it runs within the proof's slot and memory reservation.
 */

import { stat } from "node:fs/promises";
import { isProvedByPool } from "../../src/proofs/systems/catalog.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import type { Proved, ProveOptions } from "../contract/prover.ts";
import { RunningWork } from "../contract/running-work.ts";
import { ProverError } from "../failures/prover-error.ts";
import type { WorkerProblem } from "../machine/problems.ts";
import { filesOf, type RegisteredCircuit, threadJobOf } from "../prover/downloads/registered-circuit.ts";
import { fetchTaskFiles } from "../prover/downloads/task-files.ts";
import { BUILT_IN_READER, requireAllRead } from "../prover/downloads/unread-parts.ts";
import type { ThreadProver } from "../prover/thread-prover.ts";
import { FULL_TRUST } from "./calculator-trust.ts";
import { measurementsOf, type StepOutcome } from "./command-failure.ts";
import type { CommandProver, CommandProverOptions } from "./command-prover.ts";
import { entryFor } from "./entry-names.ts";
import { assertWitnessFiles } from "./placeholders.ts";
import type { WitnessEntry } from "./provers-file.ts";
import { findRelativePaths, whyNotStartable } from "./startable.ts";

export interface WitnessProverOptions extends Omit<CommandProverOptions, "group" | "threads"> {
  readonly entries: ReadonlyMap<string, WitnessEntry>;
  /**
   * The underlying prover, which generates all proofs, even for circuits without an entry. Closing this
   * prover closes it too.
   */
  readonly threads: ThreadProver;
}

export type WitnessProver = ThreadProver & Pick<CommandProver, "findProblems">;

/** Whether the pool's threads can prove this circuit once they have a witness file. */
export function provesFromWitness({ system, artifacts }: RegisteredCircuit): boolean {
  return "zkey" in artifacts && isProvedByPool(system, { zkey: artifacts.zkey }, true);
}

export function createWitnessProver(options: WitnessProverOptions): WitnessProver {
  const { entries, threads, cache, env, log, failed_outputs, spectator, calculate = FULL_TRUST } = options;
  const served = new Map<string, readonly [RegisteredCircuit, WitnessEntry]>();
  const attempts = new RunningWork();
  for (const [circuit, { witness, folder }] of entries)
    for (const { reason } of findRelativePaths(witness, folder)) log?.(reason, { circuit }, "warn");

  async function proveIn(
    directory: string,
    [circuit, command]: readonly [RegisteredCircuit, WitnessEntry],
    job: ProofJob,
    { signal, turn, beforeSnarkjs, offTheClock }: ProveOptions & { readonly signal: AbortSignal },
  ): Promise<Proved> {
    requireAllRead(BUILT_IN_READER, circuit, job);
    const hashes = new Map<string, string>();
    const taskFiles = await fetchTaskFiles(cache, job, directory, signal, turn, hashes);
    const files = await filesOf(circuit, cache);
    let diskBytesMax = command.disk_gb * 1e9;
    for (const path of Object.values(taskFiles)) diskBytesMax += (await stat(path)).size;
    await turn?.begin();
    const beganMs = performance.now();
    const ends: StepOutcome[] = [];
    const measure = (failed: boolean) =>
      measurementsOf(ends, job.sealed !== undefined, failed ? failed_outputs : undefined);
    const launch = {
      directory,
      disk_bytes_max: diskBytesMax,
      signal,
      spectator,
      // Measure memory only for `--try`. For a real task, the calculator's peak would be misreported as the
      // peak of the entire proof.
      measures_memory: spectator !== undefined,
      grace_ms: command.grace_s * 1_000,
      runtimeLimit: () => (turn ? turn.limit() : job.max_runtime_ms),
      env: {
        ...env,
        TROIKA_CIRCUIT: job.circuit,
        TROIKA_TASK_ID: job.task_id,
        TROIKA_ATTEMPT: String(job.attempt ?? 1),
      },
    };
    try {
      const {
        path: witness,
        calculator,
        onAccepted,
      } = taskFiles.witness !== undefined
        ? { path: taskFiles.witness }
        : await calculate({
            command,
            job: { ...threadJobOf(circuit, job, { zkey: "", ...files }), task_files: taskFiles, offTheClock },
            attempt: job.attempt,
            calculators: job.calculators,
            files,
            threads,
            launch,
            onEnded: (ended) => ends.push(ended),
          });
      const proved = await threads.prove(job, {
        signal,
        files: { witness },
        beforeSnarkjs,
        offTheClock,
        hashes,
      });
      return {
        ...proved,
        ...(calculator && { calculator }),
        duration_ms: Math.round(performance.now() - beganMs),
        measured: await measure(false),
        async onVerdict(accepted) {
          if (accepted) onAccepted?.();
          return {};
        },
      };
    } catch (error) {
      throw error instanceof ProverError ? Object.assign(error, { measured: await measure(true) }) : error;
    } finally {
      // Free the slot now, so that the next proof doesn't wait for large files to be removed.
      turn?.end();
    }
  }

  async function startProblem({ witness, folder }: WitnessEntry): Promise<string | undefined> {
    const startError = await whyNotStartable(witness, "witness", env.PATH);
    return startError ?? findRelativePaths(witness, folder).find(({ certain }) => certain)?.reason;
  }

  return {
    ...threads,
    get circuits() {
      return threads.circuits;
    },
    add(circuit) {
      const entry = entries.get(entryFor(entries.keys(), circuit.name) ?? "");
      if (entry !== undefined) {
        if (!provesFromWitness(circuit))
          throw new ProverError(
            "files-missing",
            'its entry needs "run" as well as "witness", because the built-in prover only supports circom circuits with a zkey',
          );
        assertWitnessFiles(entry, circuit);
        served.set(circuit.name, [circuit, entry]);
      }
      threads.add(circuit);
    },
    remove(name) {
      served.delete(name);
      threads.remove(name);
    },
    async findProblems() {
      const full = served.size === 0 ? undefined : await cache.diskProblem();
      const problems: WorkerProblem[] = [];
      const byEntry = new Map<WitnessEntry, Promise<string | undefined>>();
      for (const [circuit, [, entry]] of [...served]) {
        const reason = full ?? (await byEntry.getOrInsertComputed(entry, startProblem));
        if (reason !== undefined) problems.push({ circuit, reason });
      }
      return problems;
    },
    takesTurn: (job) => served.has(job.circuit) || threads.takesTurn?.(job) === true,
    prove(job, given = {}) {
      const own = served.get(job.circuit);
      if (own === undefined) return threads.prove(job, given);
      return attempts.run(given.signal, (signal) =>
        cache.attempt((directory) => proveIn(directory, own, job, { ...given, signal })),
      );
    },
    async close() {
      await attempts.close();
      await threads.close();
    },
  };
}
