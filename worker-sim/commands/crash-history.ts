/**
 * Decides whose fault a prover's crash is, if the circuit's wasm has accepted the input.
 *
 * Such an input is valid, so a crash normally means that the machine is broken, whatever the prover printed.
 * But a prover can have a bug that only one input triggers. We blame the task if the machine has proved another
 * one between two of its crashes. That evidence is kept for each GPU, because a proof on one card says nothing
 * about another. Other circuits count too, but only once the GPU has shown that it can prove this one.
 */
import { BoundedCache } from "../../src/util/bounded-cache.ts";
import type { ProofJob } from "../contract/proof-job.ts";

/** The memory for remembering the tasks that have crashed, and the estimated size of each. */
const CRASHES_BYTES_MAX = 10_000_000;
const CRASH_BYTES = 100;

export interface Crash {
  /** Whether the task has crashed this prover before. */
  readonly is_repeat: boolean;
  readonly fault: "task" | "machine";
}

/** All times are `performance.now()` timestamps. */
export class CrashHistory {
  /** When each task last crashed. */
  readonly #crashedAt = new BoundedCache<number>(CRASHES_BYTES_MAX);
  /** When the latest accepted proof was made on each GPU. */
  readonly #provedAt = new Map<string | undefined, number>();
  /** The pairs of a circuit and a GPU that have ever produced an accepted proof. */
  readonly #proved = new Set<string>();

  /** Records that the cluster has accepted a proof that was made at `provedAt`. */
  accepted(circuit: string, device: string | undefined, provedAt: number): void {
    this.#proved.add(`${circuit} ${device}`);
    this.#provedAt.set(device, Math.max(provedAt, this.#provedAt.get(device) ?? 0));
  }

  crashed({ circuit, task_id }: ProofJob, device: string | undefined): Crash {
    const before = this.#crashedAt.get(task_id);
    this.#crashedAt.set(task_id, performance.now(), CRASH_BYTES);
    if (before === undefined) return { is_repeat: false, fault: "machine" };
    const works = this.#proved.has(`${circuit} ${device}`) && (this.#provedAt.get(device) ?? 0) > before;
    return { is_repeat: true, fault: works ? "task" : "machine" };
  }
}
