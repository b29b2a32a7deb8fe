/**
 * Which workers may take a task that has failed. It goes to the workers that have tried it least: first to those that have not failed
 * it, then to all others in turn. A worker that has restarted or delivered a proof since its failure counts as one that has not failed.
 *
 * The answer depends on the workers and on a key, but not on time: `advance-tasks` changes the task when one of its times has passed.
 * So the queue keeps tasks with the same key together, and a worker skips all of them at once.
 */
import { type Avoiding, isWhole, type OpenTask } from "../record-store.ts";
import type { Avoidance, FailedWorker, Instant, WorkerRecord } from "../records.ts";

/** The turn of a worker at a task that has failed. Workers with a lower number go first. */
export const TURN = { untried: 0, earlier: 1, latest: 2 } as const;
type Turn = (typeof TURN)[keyof typeof TURN];

export function turnOf(failed: FailedWorker | undefined, { recovered_at = 0 }: WorkerRecord): Turn {
  if (failed === undefined || (failed.recovered_at ?? recovered_at) !== recovered_at) return TURN.untried;
  return failed.earlier ? TURN.earlier : TURN.latest;
}

/** The workers of one circuit that could take a task. */
export interface Rivals {
  /** Yields the workers that are active and do not fail all their tasks. */
  working(): Iterable<WorkerRecord>;
  isIdle(worker: WorkerRecord): boolean;
}

type StoredKey = readonly [
  barred: "all" | "latest" | "",
  awaits: Avoidance["awaits"] | "",
  ...workers: (readonly [worker_id: string, earlier: number, recovered_at?: Instant])[],
];

/** Returns what the queue needs of a task's `avoids`; undefined if any worker may take the task in its usual order. */
export function avoidingOf(task: OpenTask): Avoiding | undefined {
  if (!isWhole(task)) return task.avoiding;
  if (task.avoids === undefined) return undefined;
  const { workers, backoff_until, rest_until, awaits = "", awaits_until, queued_at } = task.avoids;
  const barred = backoff_until !== undefined ? "all" : rest_until !== undefined ? "latest" : "";
  const listed = workers.map(({ worker_id, earlier = false, recovered_at }) =>
    recovered_at === undefined ? [worker_id, Number(earlier)] : [worker_id, Number(earlier), recovered_at],
  );
  const times = [backoff_until, rest_until, awaits_until].filter((at) => at !== undefined);
  return {
    key: barred === "" && awaits === "" ? "" : JSON.stringify([barred, awaits, ...listed]),
    ...(times.length > 0 && { step_at: Math.min(...times) }),
    ...(queued_at !== undefined && { queued_at }),
  };
}

/** Returns `avoids` without the times that have passed. */
export function avoidanceAt(avoids: Avoidance, now: Instant): Avoidance {
  const { backoff_until = now, rest_until = now, awaits, awaits_until, ...lasting } = avoids;
  return {
    ...lasting,
    ...(backoff_until > now && { backoff_until }),
    ...(rest_until > now && { rest_until }),
    ...(awaits && awaits_until === undefined && { awaits }),
    ...(awaits && awaits_until !== undefined && awaits_until > now && { awaits, awaits_until }),
  };
}

/** The parsed form of a key of {@link avoidingOf}. */
export class Avoided {
  readonly awaits: StoredKey[1];
  readonly #barred: StoredKey[0];
  readonly #failed = new Map<string, FailedWorker>();

  constructor(key: string) {
    const [barred, awaits, ...workers] = JSON.parse(key) as StoredKey;
    this.#barred = barred;
    this.awaits = awaits;
    for (const [worker_id, earlier, recovered_at] of workers) {
      const marks = {
        ...(earlier === 1 && { earlier: true as const }),
        ...(recovered_at !== undefined && { recovered_at }),
      };
      this.#failed.set(worker_id, { worker_id, ...marks });
    }
  }

  /** Why the worker does not get the task now; undefined if it does. */
  obstacle(worker: WorkerRecord, rivals: Rivals): "backoff" | "rest" | "rival" | undefined {
    const failed = this.#failed.get(worker.worker_id);
    if (failed !== undefined && this.#barred === "all") return "backoff";
    if (failed !== undefined && this.#barred === "latest" && !failed.earlier) return "rest";
    const place = this.#placeOf(worker);
    if (this.awaits === "" || place === 0) return undefined;
    for (const rival of rivals.working())
      if (this.#placeOf(rival) < place && (this.awaits !== "idle" || rivals.isIdle(rival))) return "rival";
    return undefined;
  }

  /**
   * Workers with a lower place go first. Those that keep failing come later, because two broken machines would otherwise spend
   * a task's attempts between them.
   */
  #placeOf(worker: WorkerRecord): number {
    const is_doubted = this.awaits === "trusted" && worker.failures !== undefined;
    return 2 * turnOf(this.#failed.get(worker.worker_id), worker) + Number(is_doubted);
  }
}
