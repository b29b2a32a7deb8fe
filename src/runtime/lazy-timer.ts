/**
 * A timer that can be stopped and set again without `clearTimeout`. workerd keeps 256 bytes for each cleared timer until its request
 * or Durable Object ends, and a replica runs for months. So the runtime's timers always fire here: they are short, and a later
 * deadline uses one that is already running.
 */

/** After `stop`, a timer of the runtime keeps the object in memory for at most this time. */
export const SLICE_MS = 1_000;

export class LazyTimer {
  readonly #run: () => void;
  /** When the runtime's timers fire. */
  readonly #running = new Set<number>();
  #wanted: { readonly since: number; readonly due: number } | undefined;

  constructor(run: () => void) {
    this.#run = run;
  }

  get isSet(): boolean {
    return this.#wanted !== undefined;
  }

  /** Replaces the deadline. */
  set(ms: number): void {
    const now = Date.now();
    this.#wanted = { since: now, due: now + ms };
    const slice_ms = Math.min(ms, SLICE_MS);
    const at = now + slice_ms;
    for (const running of this.#running) if (running <= at) return;
    this.#running.add(at);
    setTimeout(() => this.#fired(at), slice_ms);
  }

  stop(): void {
    this.#wanted = undefined;
  }

  #fired(at: number): void {
    this.#running.delete(at);
    if (this.#wanted === undefined) return;
    const { since, due } = this.#wanted;
    // This timer is from before the clock was set back, and the deadline has another one.
    if (at > since + SLICE_MS) return;
    // A step of the wall clock must not end a long wait, so a timer counts as late by one slice at most.
    const earliest = Math.max(at, since);
    const left_ms = due - Math.min(Math.max(earliest, Date.now()), earliest + SLICE_MS);
    this.#wanted = undefined;
    if (left_ms > 0) this.set(left_ms);
    else this.#run();
  }
}
