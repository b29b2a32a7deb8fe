/**
 * A discrete-event scheduler with a virtual clock. Actions run in time order, and take no virtual time.
 * During a run, it replaces the process's clocks, timers and `Math.random`, so that the real pool code runs
 * deterministically for a given seed.
 */
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";
import { pause } from "../../src/client/channel.ts";
import { Heap } from "../../src/state-machine/scheduling/heap.ts";
import type { Random } from "../raft/simulation/random.ts";

export const START = Date.UTC(2026, 0, 1);

export class Timer {
  readonly at: number;
  readonly nth: number;
  /** Undefined once the timer is cancelled. */
  action: (() => void) | undefined;

  constructor(at: number, nth: number, action: () => void) {
    this.at = at;
    this.nth = nth;
    this.action = action;
  }

  cancel(): void {
    this.action = undefined;
  }

  unref(): this {
    return this;
  }
}

/** Resolves when all promise callbacks that are ready have run. */
export const flushMicrotasks = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export class VirtualClock {
  now = START;
  readonly #planned = new Heap<Timer>((a, b) => (a.at === b.at ? a.nth < b.nth : a.at < b.at));
  #count = 0;

  after(ms: number, action: () => void): Timer {
    const timer = new Timer(this.now + Math.max(0, Math.ceil(ms)), this.#count++, action);
    this.#planned.push(timer);
    return timer;
  }

  /** Ends the run with an error that was caught outside an action. */
  fail(error: unknown): void {
    this.after(0, () => {
      throw error;
    });
  }

  /** Runs the next action. */
  step(): void {
    for (let next = this.#planned.pop(); next !== undefined; next = this.#planned.pop()) {
      if (next.action === undefined) continue;
      this.now = next.at;
      next.action();
      return;
    }
    throw new Error("the agenda is empty");
  }

  /** Calls `run` with the clocks, timers and random numbers replaced. */
  async drive<Result>(random: Random, run: () => Promise<Result>): Promise<Result> {
    const timeout = (ms: number): AbortSignal => {
      const controller = new AbortController();
      this.after(ms, () => controller.abort());
      return controller.signal;
    };
    const replacements: readonly (readonly [owner: object, name: string, value: unknown])[] = [
      [Date, "now", () => this.now],
      [performance, "now", () => this.now - START],
      [Math, "random", random.next],
      [AbortSignal, "timeout", timeout],
      [
        globalThis,
        "setTimeout",
        (action: (...given: unknown[]) => void, ms = 0, ...given: unknown[]) =>
          this.after(ms, () => action(...given)),
      ],
      [globalThis, "clearTimeout", (timer?: Timer) => timer?.cancel()],
      [
        timers,
        "setTimeout",
        (ms: number, _: unknown, { signal }: { signal?: AbortSignal } = {}) => pause(ms, signal),
      ],
    ];
    const originals = replacements.map(([owner, name]) => Reflect.get(owner, name));
    for (const [owner, name, value] of replacements) Reflect.set(owner, name, value);
    syncBuiltinESMExports();
    try {
      return await run();
    } finally {
      for (const [nth, [owner, name]] of replacements.entries()) Reflect.set(owner, name, originals[nth]);
      syncBuiltinESMExports();
    }
  }
}
