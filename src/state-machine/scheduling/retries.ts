/**
 * Holds the waiting tasks that some workers may not take after a failure. Each lane, a queue of the tasks
 * with the same circuit, requirements and tenant, has its own instance. Tasks with the same exclusions form a
 * group (avoidance.ts). If a worker may take none of the tasks, that result is cached until a task arrives or
 * the set of workers changes, so the worker's next pulls do not search again.
 */
import type { WorkerRecord } from "../records.ts";
import { type Avoided, avoidedBy, type Rivals } from "./avoidance.ts";
import { Heap } from "./heap.ts";

export interface RetryGroup<Entry> {
  readonly key: string;
  readonly avoided: Avoided;
  /**
   * The tasks that are no longer delayed. Removal is lazy: a removed task's entry stays in the heap until it
   * reaches the top.
   */
  readonly ready: Heap<Entry>;
  /** The number of tasks, including delayed ones. */
  tasks: number;
}

/** The worker that is pulling a task, and the constraints on that pull. */
export interface Requester {
  readonly worker: WorkerRecord;
  /** Whether the worker may get tasks that have failed twice. */
  readonly doubted: boolean;
  readonly rules: number;
}

const GROUP_BYTES = 500;
/** The estimated memory per character of a key, covering both its text and its parsed form. */
const BYTES_PER_KEY_CHARACTER = 6;

export class Retries<Entry> {
  tasks = 0;
  /**
   * The groups' estimated memory use. Commands compare it with a limit, so it must be the same on all
   * replicas, which is why it excludes caches.
   */
  bytes = 0;
  readonly #groups = new Map<string, RetryGroup<Entry>>();
  readonly #before: (a: Entry, b: Entry) => boolean;
  /**
   * A negative cache: the ids of the workers for which the last search found no task. The value says whether
   * that search included tasks that have failed twice. The cache is cleared when a task is added, or when the
   * workers or the rules change (`#revision`).
   */
  readonly #barred = new Map<string, boolean>();
  #revision = -1;

  constructor(before: (a: Entry, b: Entry) => boolean) {
    this.#before = before;
  }

  get groups(): Iterable<RetryGroup<Entry>> {
    return this.#groups.values();
  }

  /**
   * Counts a new task and returns its group, creating the group if necessary. Tasks that exclude the same
   * workers have the same `key` and share a group.
   */
  enter(key: string): RetryGroup<Entry> {
    let group = this.#groups.get(key);
    if (group === undefined) {
      group = { key, avoided: avoidedBy(key), ready: new Heap(this.#before), tasks: 0 };
      this.#groups.set(key, group);
      this.bytes += bytesOf(key);
    }
    group.tasks++;
    this.tasks++;
    // Each task's in-memory record can hold its own copy of the key, so the key is also counted once for each
    // task.
    this.bytes += key.length;
    return group;
  }

  leave(group: RetryGroup<Entry>): void {
    this.tasks--;
    this.bytes -= group.key.length;
    if (--group.tasks > 0) return;
    this.#groups.delete(group.key);
    this.bytes -= bytesOf(group.key);
  }

  push(group: RetryGroup<Entry>, entry: Entry): void {
    group.ready.push(entry);
    this.#barred.clear();
  }

  /**
   * Returns the first due task that the worker may take.
   *
   * @param top Returns a heap's first entry that isn't stale.
   */
  first(
    { worker, doubted, rules }: Requester,
    revision: number,
    rivals: () => Rivals,
    top: (heap: Heap<Entry>) => Entry | undefined,
  ): Entry | undefined {
    if (revision !== this.#revision) this.#barred.clear();
    this.#revision = revision;
    const barred = this.#barred.get(worker.worker_id);
    if (barred === true || barred === doubted) return undefined;
    const others = rivals();
    let first: Entry | undefined;
    // Don't cache an empty result if it depends on which workers are idle, because the cache isn't cleared
    // when a worker becomes busy.
    let isCacheable = true;
    for (const { avoided, ready } of this.#groups.values()) {
      const entry = avoided.doubted && !doubted ? undefined : top(ready);
      if (entry === undefined || (first !== undefined && this.#before(first, entry))) continue;
      const obstacle = avoided.obstacle(worker, others, rules);
      if (obstacle === undefined) first = entry;
      else if (obstacle === "rival" && avoided.awaits === "idle") isCacheable = false;
    }
    if (first === undefined && isCacheable) this.#barred.set(worker.worker_id, doubted);
    return first;
  }
}

function bytesOf(key: string): number {
  return GROUP_BYTES + BYTES_PER_KEY_CHARACTER * key.length;
}
