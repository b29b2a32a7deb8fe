/**
 * Which workers may take a task that has failed by rules 9. It goes to the workers that have tried it least: first to those that have not failed
 * it, then to all others in turn. A worker that has restarted or delivered a proof since its failure counts as one that has not failed.
 */
import type { Avoiding } from "../../record-store.ts";
import type { Avoidance, FailedWorker, Instant, WorkerRecord } from "../../records.ts";
import { RULE } from "../../rules.ts";

/** The turn of a worker at a task that has failed. Workers with a lower number go first. */
export const TURN = { untried: 0, earlier: 1, latest: 2 } as const;
type Turn = (typeof TURN)[keyof typeof TURN];

export function turnOf(failed: FailedWorker | undefined, { recovered_at = 0 }: WorkerRecord): Turn {
  if (failed === undefined || (failed.recovered_at ?? recovered_at) !== recovered_at) return TURN.untried;
  return failed.earlier ? TURN.earlier : TURN.latest;
}

/** The workers of one circuit that could take a task. */
export interface RivalsByRules9 {
  /** Yields the workers that are active and do not fail all their tasks. */
  working(): Iterable<WorkerRecord>;
  isIdle(worker: WorkerRecord): boolean;
}

type StoredKey = readonly [
  backs_off: number,
  awaits: Avoidance["awaits"] | "",
  ...workers: (readonly [
    worker_id: string,
    earlier: number,
    rests: number,
    comes_last: number,
    recovered_at?: Instant,
  ])[],
];

/** Each turn has two places in the order of the workers. */
const LAST_PLACE = 2 * TURN.latest + 1;

/** Whether all others go before this worker for a last attempt. Only transient failures are worth waiting for the end of a rest. */
function comesLast({ cause, rest_until }: FailedWorker): boolean {
  return cause === undefined || (cause === "machine" && rest_until !== undefined);
}

/** Returns what the queue needs of a task's `avoids`. */
export function avoidingByRules9(avoids: Avoidance): Avoiding {
  const { workers, backoff_until, awaits = "", awaits_until, queued_at } = avoids;
  const listed = workers.map((one) => [
    one.worker_id,
    Number(one.earlier === true),
    Number(one.rest_until !== undefined),
    Number(awaits === "trusted" && comesLast(one)),
    ...(one.recovered_at === undefined ? [] : [one.recovered_at]),
  ]);
  const pauses = [backoff_until, ...workers.map((one) => one.rest_until)].filter((at) => at !== undefined);
  const times = awaits_until === undefined ? pauses : [...pauses, awaits_until];
  const is_free = pauses.length === 0 && awaits === "";
  return {
    key: is_free ? "" : JSON.stringify([Number(backoff_until !== undefined), awaits, ...listed]),
    ...(times.length > 0 && { step_at: Math.min(...times) }),
    ...(queued_at !== undefined && { queued_at }),
  };
}

/** Returns `avoids` without the times that have passed. */
export function avoidanceAt(avoids: Avoidance, now: Instant): Avoidance {
  const { backoff_until = now, awaits, awaits_until, ...lasting } = avoids;
  const workers = avoids.workers.flatMap(({ rest_until = now, ...rested }): FailedWorker[] => {
    if (rest_until > now) return [{ ...rested, rest_until }];
    // The last round waits for this worker, so workers that keep joining must not go before it.
    return avoids.last_round && rested.earlier ? [] : [rested];
  });
  return {
    ...lasting,
    workers,
    ...(backoff_until > now && { backoff_until }),
    ...(awaits && awaits_until === undefined && { awaits }),
    ...(awaits && awaits_until !== undefined && awaits_until > now && { awaits, awaits_until }),
  };
}

/** The parsed form of a key of {@link avoidingByRules9}. */
export class AvoidedByRules9 {
  readonly doubted = false;
  readonly awaits: StoredKey[1];
  readonly #backs_off: boolean;
  readonly #failed = new Map<
    string,
    FailedWorker & { readonly rests: boolean; readonly comes_last: boolean }
  >();

  constructor(key: string) {
    const [backs_off, awaits, ...workers] = JSON.parse(key) as StoredKey;
    this.#backs_off = backs_off === 1;
    this.awaits = awaits;
    for (const [worker_id, earlier, rests, comes_last, recovered_at] of workers) {
      const marks = {
        ...(earlier === 1 && { earlier: true as const }),
        ...(recovered_at !== undefined && { recovered_at }),
      };
      this.#failed.set(worker_id, { worker_id, rests: rests === 1, comes_last: comes_last === 1, ...marks });
    }
  }

  /** Why the worker does not get the task now; undefined if it does. Later rules free the task, whose rests can last for days. */
  obstacle(
    worker: WorkerRecord,
    rivals: RivalsByRules9,
    rules: number,
  ): "backoff" | "rest" | "rival" | undefined {
    if (rules >= RULE.blamesByEvidence) return undefined;
    const failed = this.#failed.get(worker.worker_id);
    if (failed !== undefined && this.#backs_off) return "backoff";
    if (failed?.rests) return "rest";
    const place = this.#placeOf(worker);
    if (this.awaits === "" || place === 0) return undefined;
    for (const rival of rivals.working())
      if (this.#placeOf(rival) < place && (this.awaits !== "idle" || rivals.isIdle(rival))) return "rival";
    return undefined;
  }

  /**
   * Workers with a lower place go first, and one that rests loses its turn. Broken machines must not spend a task's last attempt.
   * So for that, a worker comes later if its last task failed, and still later by {@link comesLast}.
   */
  #placeOf(worker: WorkerRecord): number {
    const failed = this.#failed.get(worker.worker_id);
    const is_doubted = this.awaits === "trusted" && worker.failures !== undefined;
    const place = failed?.rests ? LAST_PLACE : 2 * turnOf(failed, worker) + Number(is_doubted);
    return failed?.comes_last ? LAST_PLACE + 1 + place : place;
  }
}

/** Until when the worker's own failures keep it from the task. */
export function barredUntilByRules9({ workers, backoff_until = 0 }: Avoidance, worker_id: string): Instant {
  return Math.max(backoff_until, workers.find((one) => one.worker_id === worker_id)?.rest_until ?? 0);
}
