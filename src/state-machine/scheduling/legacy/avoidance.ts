/**
 * Decides which workers may take a task that failed under state machine version 9. This code is needed to
 * replay old logs. Workers that haven't failed the task go first, and then the others take turns. A worker
 * that has restarted or delivered a proof since its failure is treated as if it hadn't failed.
 */
import type { Avoiding } from "../../record-store.ts";
import type { Avoidance, FailedWorker, Instant, WorkerRecord } from "../../records.ts";
import { RULE } from "../../rules.ts";

/**
 * Ranks workers for a retry, lowest first, so that a failing task rotates among them in rounds:
 * - `untried`: the worker hasn't failed the task.
 * - `earlier`: it last failed the task in an earlier round.
 * - `latest`: it has failed the task in the current round.
 *
 * A new round normally begins when a worker fails the task twice in one round.
 */
export const TURN = { untried: 0, earlier: 1, latest: 2 } as const;
type Turn = (typeof TURN)[keyof typeof TURN];

export function turnOf(failed: FailedWorker | undefined, { recovered_at = 0 }: WorkerRecord): Turn {
  if (failed === undefined || (failed.recovered_at ?? recovered_at) !== recovered_at) return TURN.untried;
  return failed.earlier ? TURN.earlier : TURN.latest;
}

/** The workers of one circuit that could take a task. */
export interface RivalsByRules9 {
  /** Yields the active workers that aren't failing all their tasks. */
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

/**
 * The worst regular rank for a retry, where lower ranks go first. Only workers that match {@link comesLast}
 * rank behind it. Each `TURN` value spans two ranks, so that a worker whose last task failed can be ranked
 * behind others with the same turn.
 */
const LAST_RANK = 2 * TURN.latest + 1;

/**
 * Whether this worker ranks behind the others for a task's last attempt, because it used up an attempt, ran
 * out of memory, or is in a cooldown after a machine fault.
 */
function comesLast({ cause, rest_until }: FailedWorker): boolean {
  return cause === undefined || (cause === "machine" && rest_until !== undefined);
}

/**
 * Encodes a task's excluded workers (`avoids`) as the key by which the queue groups tasks. Also returns when
 * that key next changes.
 */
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
  const isFree = pauses.length === 0 && awaits === "";
  return {
    key: isFree ? "" : JSON.stringify([Number(backoff_until !== undefined), awaits, ...listed]),
    ...(times.length > 0 && { step_at: Math.min(...times) }),
    ...(queued_at !== undefined && { queued_at }),
  };
}

/** Returns a task's exclusions without the backoffs, cooldowns and waits that have ended by `now`. */
export function avoidanceAt(avoids: Avoidance, now: Instant): Avoidance {
  const { backoff_until = now, awaits, awaits_until, ...rest } = avoids;
  const workers = avoids.workers.flatMap(({ rest_until = now, ...rested }): FailedWorker[] => {
    if (rest_until > now) return [{ ...rested, rest_until }];
    // In the last round, each worker gets a final try before the task fails. A worker that is due for its try
    // is dropped from the list of failed workers, so that it ranks as untried and new workers cannot keep
    // going first.
    return avoids.last_round && rested.earlier ? [] : [rested];
  });
  return {
    ...rest,
    workers,
    ...(backoff_until > now && { backoff_until }),
    ...(awaits && awaits_until === undefined && { awaits }),
    ...(awaits && awaits_until !== undefined && awaits_until > now && { awaits, awaits_until }),
  };
}

/**
 * The worker exclusions shared by a group of failed tasks, parsed from the key that {@link avoidingByRules9}
 * returns.
 */
export class AvoidedByRules9 {
  readonly doubted = false;
  readonly awaits: StoredKey[1];
  readonly #backsOff: boolean;
  readonly #failed = new Map<
    string,
    FailedWorker & { readonly rests: boolean; readonly comes_last: boolean }
  >();

  constructor(key: string) {
    const [backsOff, awaits, ...workers] = JSON.parse(key) as StoredKey;
    this.#backsOff = backsOff === 1;
    this.awaits = awaits;
    for (const [workerId, earlier, rests, comesLast, recoveredAt] of workers) {
      const marks = {
        ...(earlier === 1 && { earlier: true as const }),
        ...(recoveredAt !== undefined && { recovered_at: recoveredAt }),
      };
      this.#failed.set(workerId, {
        worker_id: workerId,
        rests: rests === 1,
        comes_last: comesLast === 1,
        ...marks,
      });
    }
  }

  /**
   * Returns why the worker can't take the task now, or undefined if it can. Once the cluster runs a newer
   * version, these old exclusions are ignored, because their cooldowns can last for days.
   */
  obstacle(
    worker: WorkerRecord,
    rivals: RivalsByRules9,
    rules: number,
  ): "backoff" | "rest" | "rival" | undefined {
    if (rules >= RULE.blamesByEvidence) return undefined;
    const failed = this.#failed.get(worker.worker_id);
    if (failed !== undefined && this.#backsOff) return "backoff";
    if (failed?.rests) return "rest";
    const rank = this.#rankOf(worker);
    if (this.awaits === "" || rank === 0) return undefined;
    for (const rival of rivals.working())
      if (this.#rankOf(rival) < rank && (this.awaits !== "idle" || rivals.isIdle(rival))) return "rival";
    return undefined;
  }

  /**
   * Ranks a worker for a retry of this task; the lowest goes first. A worker in its cooldown ranks last.
   *
   * A task's last attempt (`trusted`) shouldn't be wasted on a broken machine. For that attempt, a worker
   * ranks later if its previous task failed, and later still if it matches {@link comesLast}.
   */
  #rankOf(worker: WorkerRecord): number {
    const failed = this.#failed.get(worker.worker_id);
    const isDoubted = this.awaits === "trusted" && worker.failures !== undefined;
    const rank = failed?.rests ? LAST_RANK : 2 * turnOf(failed, worker) + Number(isDoubted);
    return failed?.comes_last ? LAST_RANK + 1 + rank : rank;
  }
}

/** Returns the end of the backoff or cooldown that excludes this worker from the task. */
export function barredUntilByRules9({ workers, backoff_until = 0 }: Avoidance, workerId: string): Instant {
  return Math.max(backoff_until, workers.find((one) => one.worker_id === workerId)?.rest_until ?? 0);
}
