/**
 * A virtual clock that drives `Date.now`, timers and `AbortSignal.timeout` in the test process. Promises run
 * as usual. Time advances only when the test says so, which gives it exact control over the order of events,
 * and idle time costs nothing to simulate.
 *
 * Timers and incoming messages have an "owner", which is the name of a replica. While an owner is stalled,
 * none of its code runs. When it resumes, its timers fire before the messages that arrived in the meantime.
 * That is the worst-case order, and also the one that a real event loop uses.
 */
import { vi } from "vitest";

const realNow = Date.now;

type Kind = "timer" | "arrival";

interface ScheduledEvent {
  at: number;
  /** The original value of {@link at}, before any stall delayed it. */
  readonly planned: number;
  /** The sum of the clock jumps that haven't been applied to this timer yet. */
  shift_ms: number;
  readonly kind: Kind;
  readonly order: number;
  readonly owner: string | undefined;
  readonly run: () => void;
}

export class VirtualTime {
  now = Date.UTC(2026, 0, 1);
  /** How far each owner's clock is ahead of the true time, in milliseconds. */
  readonly ahead = new Map<string, number>();
  /** The number of timers that have fired for each owner. */
  readonly timersRun = new Map<string, number>();
  timersCleared = 0;
  readonly #ownerOfTimers: () => string | undefined;
  /** Pending events in time order. Timers come before arrivals at the same instant. */
  readonly #due: ScheduledEvent[] = [];
  readonly #stalled = new Map<string, number>();
  readonly #capped: boolean;
  #running: ScheduledEvent | undefined;
  #order = 0;
  #steps = 0;

  /**
   * Replaces the global clock and timer functions until {@link release} is called.
   *
   * @param ownerOfTimers Returns the owner of the code that is currently running.
   * @param capped Emulates Cloudflare, where an owner's clock never advances past its next timer, so timers
   *   never appear late.
   */
  constructor(ownerOfTimers: () => string | undefined, capped = false) {
    this.#ownerOfTimers = ownerOfTimers;
    this.#capped = capped;
    // Assign directly, because a spy would record millions of calls.
    Date.now = () => {
      const owner = this.#ownerOfTimers();
      return this.#clockOf(owner) + (this.ahead.get(owner ?? "") ?? 0);
    };
    vi.stubGlobal("setTimeout", (run: () => void, ms = 0) => {
      const owner = this.#ownerOfTimers();
      const first =
        this.ahead.has(owner ?? "") && this.#due.find((due) => due.owner === owner && due.shift_ms < 0);
      if (first && this.now + ms < first.at - first.shift_ms) this.#follow(first);
      return this.#add(Math.max(1, ms) + this.#clockOf(owner) - this.now, "timer", owner, () => {
        if (owner !== undefined) this.timersRun.set(owner, (this.timersRun.get(owner) ?? 0) + 1);
        run();
      });
    });
    vi.stubGlobal("clearTimeout", (timer: ScheduledEvent | undefined) => {
      this.timersCleared++;
      this.#cancel(timer);
    });
    vi.spyOn(AbortSignal, "timeout").mockImplementation((ms) => {
      const controller = new AbortController();
      this.#add(ms, "timer", undefined, () =>
        controller.abort(new DOMException("timed out", "TimeoutError")),
      );
      return controller.signal;
    });
  }

  /** Returns the original due time of the owner's earliest pending or running timer. */
  nextTimer(owner: string): number | undefined {
    let next: number | undefined;
    for (const due of [this.#running, ...this.#due]) {
      if (due?.kind === "timer" && due.owner === owner) next = Math.min(next ?? due.planned, due.planned);
    }
    return next;
  }

  #clockOf(owner: string | undefined): number {
    return this.#capped && owner !== undefined
      ? Math.min(this.now, this.nextTimer(owner) ?? this.now)
      : this.now;
  }

  release(): void {
    this.#due.length = 0;
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
    Date.now = realNow;
  }

  /** Schedules an external event, such as a message, to reach `owner` after `ms`. */
  arrive(ms: number, owner: string, run: () => void): void {
    this.#add(ms, "arrival", owner, run);
  }

  /**
   * Makes an owner's clock jump forward or backward. As in workerd, the owner's earliest timer still fires
   * after its original delay, unless an even earlier timer is set afterward. All other timers fire when the
   * adjusted clock reaches their due time.
   */
  step(owner: string, ms: number): void {
    this.ahead.set(owner, (this.ahead.get(owner) ?? 0) + ms);
    const timers = this.#due.filter((due) => due.kind === "timer" && due.owner === owner);
    for (const timer of timers) timer.shift_ms += ms;
    const [first, ...later] = timers;
    for (const timer of later) this.#follow(timer, first?.at);
  }

  /** Reschedules a timer to account for its owner's clock jumps. */
  #follow(timer: ScheduledEvent, notBefore = this.now): void {
    this.#cancel(timer);
    timer.at = Math.max(notBefore, timer.at - timer.shift_ms);
    timer.shift_ms = 0;
    this.#insert(timer);
  }

  /** Suspends these owners' timers and incoming events for `ms`. */
  stall(ms: number, ...owners: readonly string[]): void {
    for (const owner of owners) this.#stalled.set(owner, this.now + ms);
  }

  /**
   * Advances the time by `ms` without running anything, as if all replicas were suspended. Timers then run
   * late.
   */
  skip(ms: number): void {
    this.now += ms;
  }

  async pass(ms: number): Promise<void> {
    const end = this.now + ms;
    while (await this.#step(end));
    this.now = Math.max(this.now, end);
  }

  /**
   * Advances time until `holds` returns true, and returns the elapsed time. Throws if that takes more than
   * `within` ms.
   */
  async until(what: string, within: number, holds: () => boolean): Promise<number> {
    const begun = this.now;
    await flushPromises();
    while (!holds()) {
      if (!(await this.#step(begun + within))) throw new Error(`not within ${within} ms: ${what}`);
    }
    return this.now - begun;
  }

  /**
   * Advances time until `promise` settles, and returns its result. Throws if that takes more than `within`
   * ms.
   */
  async outcome<Value>(promise: Promise<Value>, within = 5000): Promise<Value> {
    let settled = false;
    const note = () => {
      settled = true;
    };
    promise.then(note, note);
    await this.until("an answer", within, () => settled);
    return promise;
  }

  #add(ms: number, kind: Kind, owner: string | undefined, run: () => void): ScheduledEvent {
    const due = {
      at: this.now + Math.max(0, ms),
      planned: this.now + ms,
      shift_ms: 0,
      kind,
      order: this.#order++,
      owner,
      run,
    };
    this.#insert(due);
    return due;
  }

  #cancel(timer: ScheduledEvent | undefined): void {
    const at = timer === undefined ? -1 : this.#due.indexOf(timer);
    if (at >= 0) this.#due.splice(at, 1);
  }

  #insert(due: ScheduledEvent): void {
    let low = 0;
    let high = this.#due.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = this.#due[middle];
      if (other && isBefore(other, due)) low = middle + 1;
      else high = middle;
    }
    this.#due.splice(low, 0, due);
  }

  /**
   * Runs the next event and the promise callbacks that it triggers. Returns false if nothing is due by `end`.
   */
  async #step(end: number): Promise<boolean> {
    const next = this.#due[0];
    if (next === undefined || next.at > end) return false;
    this.#due.shift();
    const free = next.owner === undefined ? undefined : this.#stalled.get(next.owner);
    if (free !== undefined && free > Math.max(next.at, this.now)) {
      next.at = free;
      this.#insert(next);
      return true;
    }
    this.now = Math.max(this.now, next.at);
    // Mocks record every call, so clear them periodically to limit memory use.
    if (++this.#steps % 1_000 === 0) vi.clearAllMocks();
    this.#running = next;
    next.run();
    this.#running = undefined;
    await flushPromises();
    return true;
  }
}

function isBefore(one: ScheduledEvent, other: ScheduledEvent): boolean {
  if (one.at !== other.at) return one.at < other.at;
  if (one.kind !== other.kind) return one.kind === "timer";
  return one.order < other.order;
}

/** Waits one turn of the real event loop, so that all pending promise callbacks run. */
export function flushPromises(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
