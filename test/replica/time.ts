/**
 * Virtual time for what runs in this process: `Date.now`, timers and deadlines follow it, promises do not need it. A
 * second costs as long as what happens in it. Nothing runs by itself, so that a test can say exactly what came first.
 *
 * A process can be busy: while an owner is stalled, nothing of it runs, and afterwards its timers come before what has
 * arrived in the meantime. That is the worst order, and the one in which an event loop goes.
 */
import { vi } from "vitest";

const realNow = Date.now;

type Kind = "timer" | "arrival";

interface Due {
  at: number;
  /** {@link at} before any stall. */
  readonly planned: number;
  /** Steps of its clock that it has not followed. */
  shift_ms: number;
  readonly kind: Kind;
  readonly order: number;
  readonly owner: string | undefined;
  readonly run: () => void;
}

export class VirtualTime {
  now = Date.UTC(2026, 0, 1);
  /** How far clocks are ahead, by owner. */
  readonly ahead = new Map<string, number>();
  /** Timers that have run, by owner. */
  readonly timersRun = new Map<string, number>();
  timersCleared = 0;
  readonly #ownerOfTimers: () => string | undefined;
  /** Sorted by instant; at one instant timers first. */
  readonly #due: Due[] = [];
  readonly #stalled = new Map<string, number>();
  readonly #capped: boolean;
  #running: Due | undefined;
  #order = 0;
  #steps = 0;

  /**
   * Takes the globals over until {@link release}. `ownerOfTimers` names whose timer is being set.
   *
   * @param capped as in production: an owner's clock does not pass the instant of its next timer, so no timer seems late
   */
  constructor(ownerOfTimers: () => string | undefined, capped = false) {
    this.#ownerOfTimers = ownerOfTimers;
    this.#capped = capped;
    // A spy would record each of millions of calls.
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
    vi.stubGlobal("clearTimeout", (timer: Due | undefined) => {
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

  /** When the first timer of `owner` that has not ended is, or was, due. */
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

  /** Something reaches `owner` from outside after `ms`. */
  arrive(ms: number, owner: string, run: () => void): void {
    this.#add(ms, "arrival", owner, run);
  }

  /**
   * Sets the clock of `owner` forward, or back. As in workerd, only its first timer then keeps its pace, and only until an earlier
   * one is set. The others wait for their instant on the new clock.
   */
  step(owner: string, ms: number): void {
    this.ahead.set(owner, (this.ahead.get(owner) ?? 0) + ms);
    const timers = this.#due.filter((due) => due.kind === "timer" && due.owner === owner);
    for (const timer of timers) timer.shift_ms += ms;
    const [first, ...later] = timers;
    for (const timer of later) this.#follow(timer, first?.at);
  }

  /** A timer follows the steps of its clock. */
  #follow(timer: Due, notBefore = this.now): void {
    this.#cancel(timer);
    timer.at = Math.max(notBefore, timer.at - timer.shift_ms);
    timer.shift_ms = 0;
    this.#insert(timer);
  }

  /** Nothing of these owners runs for `ms`. */
  stall(ms: number, ...owners: readonly string[]): void {
    for (const owner of owners) this.#stalled.set(owner, this.now + ms);
  }

  /** Advances the time by `ms` without running anything, as if all replicas were suspended. Timers then run late. */
  skip(ms: number): void {
    this.now += ms;
  }

  async pass(ms: number): Promise<void> {
    const end = this.now + ms;
    while (await this.#step(end));
    this.now = Math.max(this.now, end);
  }

  /** Goes on until `holds`, and says how long that took. Throws when it takes longer than `within` ms. */
  async until(what: string, within: number, holds: () => boolean): Promise<number> {
    const begun = this.now;
    await turn();
    while (!holds()) {
      if (!(await this.#step(begun + within))) throw new Error(`not within ${within} ms: ${what}`);
    }
    return this.now - begun;
  }

  /** What `promise` gives, which must be within so many ms. */
  async outcome<Value>(promise: Promise<Value>, within = 5000): Promise<Value> {
    let settled = false;
    const note = () => {
      settled = true;
    };
    promise.then(note, note);
    await this.until("an answer", within, () => settled);
    return promise;
  }

  #add(ms: number, kind: Kind, owner: string | undefined, run: () => void): Due {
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

  #cancel(timer: Due | undefined): void {
    const at = timer === undefined ? -1 : this.#due.indexOf(timer);
    if (at >= 0) this.#due.splice(at, 1);
  }

  #insert(due: Due): void {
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

  /** Runs what is due next, if that is by `end`, and all promises that follow from it. */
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
    // The globals' stand-ins remember every call.
    if (++this.#steps % 1_000 === 0) vi.clearAllMocks();
    this.#running = next;
    next.run();
    this.#running = undefined;
    await turn();
    return true;
  }
}

function isBefore(one: Due, other: Due): boolean {
  if (one.at !== other.at) return one.at < other.at;
  if (one.kind !== other.kind) return one.kind === "timer";
  return one.order < other.order;
}

/** After it, every promise that can go on without time has gone on. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
