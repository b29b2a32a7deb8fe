/**
 * Checks the `pools` invariant:
 *
 * - A pool runs at most one proof per slot, and never leaves a slot idle while a task is ready.
 * - It never starts a task that it is already proving, or whose result is on its disk.
 * - While it can reach the cluster, it stops unneeded proofs, delivers its results, and holds only leases
 *   that it is working on.
 * - It exits only when it is told to.
 */
import { hasEnded } from "../../src/state-machine/index.ts";
import type { Cluster } from "./cluster.ts";
import type { Machine } from "./machine.ts";
import type { Attempt } from "./prover.ts";
import type { Scenario } from "./scenario.ts";
import type { VirtualClock } from "./virtual-clock.ts";

/**
 * The maximum interval, including jitter, between a pool's attempts to deliver a result to a restored
 * cluster.
 */
const KEPT_PAUSE_MS = 400_000;

export class PoolChecks {
  readonly #scenario: Scenario;
  readonly #agenda: VirtualClock;
  readonly #cluster: Cluster;
  readonly #violated: (text: string) => void;
  /** For each machine, its current symptoms of a stuck pool, and when each one first appeared. */
  readonly #signs = new Map<Machine, ReadonlyMap<string, number>>();

  constructor(scenario: Scenario, agenda: VirtualClock, cluster: Cluster, violated: (text: string) => void) {
    this.#scenario = scenario;
    this.#agenda = agenda;
    this.#cluster = cluster;
    this.#violated = violated;
  }

  began({ attempts, plan, disk }: Machine, { task_id, worker_id }: Attempt): void {
    const proving = attempts.filter(({ state }) => state === "proving");
    if (proving.length > plan.slots) this.#violated(`${worker_id} runs ${proving.length} proofs`);
    if (proving.filter((attempt) => attempt.task_id === task_id).length > 1)
      this.#violated(`${worker_id} proves ${task_id} twice at once`);
    if ([...disk.results.values()].some((result) => result.task_id === task_id))
      this.#violated(`${worker_id} proves ${task_id}, although it has the result`);
  }

  interrupted(machine: Machine): void {
    this.#signs.delete(machine);
  }

  ended({ worker_id }: Machine, error: unknown): void {
    if (error !== undefined) this.#violated(`${worker_id} has crashed: ${(error as Error).stack ?? error}`);
  }

  watch(machine: Machine): void {
    const { now } = this.#agenda;
    const before = this.#signs.get(machine);
    const signs = new Map<string, number>();
    for (const [sign, allowedMs] of machine.isConnected ? this.#signsOf(machine) : []) {
      const since = before?.get(sign) ?? now;
      if (now - since <= allowedMs) signs.set(sign, since);
      else this.#violated(`${machine.worker_id} ${sign} for ${now - since} ms`);
    }
    this.#signs.set(machine, signs);
  }

  /**
   * Yields each symptom of a stuck pool that the machine currently shows, with how long it is allowed to
   * last.
   */
  *#signsOf({ attempts, plan, disk, worker_id }: Machine): Iterable<readonly [string, number]> {
    const { state, founding } = this.#cluster;
    const allowedMs = 2 * this.#scenario.lease_ms;
    const hasFreeSlot = attempts.filter((attempt) => attempt.state === "proving").length < plan.slots;
    // A free slot isn't a symptom while a download is running, because the pool may be reserving the slot for
    // an urgent task that is still downloading.
    const downloads = attempts.some((attempt) => attempt.state === "downloading");
    for (const attempt of attempts) {
      const { task_id, since } = attempt;
      if (attempt.state === "ready" && hasFreeSlot && !downloads)
        yield [`leaves a slot free beside ${task_id}, which is ready since ${since},`, allowedMs];
      const status = state.task(task_id)?.status;
      if (attempt.founding === founding && status !== undefined && hasEnded(status))
        yield [`works on ${task_id}, which has ended,`, allowedMs];
    }
    for (const { lease_id, founding_id } of disk.results.values()) {
      const isKnown = state.lease(lease_id) !== undefined;
      const isRestored = founding_id !== `founding-${founding}`;
      if (isKnown)
        yield [`holds back the result of ${lease_id}`, allowedMs + (isRestored ? KEPT_PAUSE_MS : 0)];
    }
    for (const { task, attempt } of state.leasesOf(worker_id)) {
      if (attempt.imported_at === undefined && !attempts.some(({ task_id }) => task_id === task.task_id))
        yield [`holds ${attempt.lease_id} without working on it`, allowedMs];
    }
  }
}
