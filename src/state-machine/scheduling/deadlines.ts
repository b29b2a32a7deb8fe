/**
 * A priority queue of deadlines, by key. A key stays in it after its deadline, until the caller removes it.
 * Equal deadlines are ordered by key, so that all replicas see the same order.
 */
import type { Instant } from "../records.ts";
import { Heap } from "./heap.ts";

interface Deadline {
  readonly key: string;
  readonly at: Instant;
}

const STALE_MAX = 1024;

export class Deadlines {
  readonly #at = new Map<string, Instant>();
  readonly #heap = new Heap<Deadline>((a, b) => (a.at === b.at ? a.key < b.key : a.at < b.at));

  add(key: string, at: Instant): void {
    if (this.#at.get(key) === at) return;
    this.#at.set(key, at);
    this.#heap.push({ key, at });
    this.#dropStale();
  }

  remove(key: string): void {
    if (this.#at.delete(key)) this.#dropStale();
  }

  /** The earliest deadline. */
  get first(): Deadline | undefined {
    return this.#heap.peek();
  }

  isOverdue(key: string, now: Instant): boolean {
    return (this.#at.get(key) ?? Infinity) <= now;
  }

  /** Returns the keys whose deadlines are at or before `now`, sorted by key. */
  overdue(now: Instant): readonly string[] {
    const found = new Set<string>();
    this.#heap.walk((deadline) => {
      if (deadline.at > now) return false;
      if (this.#isCurrent(deadline)) found.add(deadline.key);
      return true;
    });
    return [...found].sort();
  }

  /** The earliest deadline after `now`. */
  nextAfter(now: Instant): Instant | undefined {
    let next: Instant | undefined;
    this.#heap.walk((deadline) => {
      if (next !== undefined && deadline.at >= next) return false;
      if (deadline.at > now && this.#isCurrent(deadline)) {
        next = deadline.at;
        return false;
      }
      return true;
    });
    return next;
  }

  #isCurrent({ key, at }: Deadline): boolean {
    return this.#at.get(key) === at;
  }

  /**
   * Removed and replaced deadlines stay in the heap as stale entries. This pops those at the top, and
   * rebuilds the heap if there are too many.
   */
  #dropStale(): void {
    for (let top = this.#heap.peek(); top !== undefined && !this.#isCurrent(top); top = this.#heap.peek())
      this.#heap.pop();
    if (this.#heap.size > 2 * this.#at.size + STALE_MAX)
      this.#heap.retain((deadline) => this.#isCurrent(deadline));
  }
}
