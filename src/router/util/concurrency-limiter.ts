/**
 * Limits how many long computations run concurrently, and yields to the event loop after each step. Otherwise
 * a computation could block a replica on the same thread for long enough to trigger an election.
 *
 * When a request releases its slot, it wakes every waiter whose work it has already done in a batch, plus the
 * oldest remaining waiter. We can't rely on that alone, because the runtime drops a request when its client
 * disconnects. So waiters also poll, and a slot that makes no progress is eventually reclaimed.
 */

import { type Problem, problem } from "../../api/problem.ts";
import type { IsDecided, Steps } from "../../proofs/built-in/index.ts";
import { yieldToEventLoop } from "../../protocol/event-loop.ts";
import { startTimer } from "../../runtime/timers.ts";
import { Permit } from "./permit.ts";

const POLL_MS = 100;
const ABANDONED_MS = 2_000;

export type Computed<Result> =
  | { readonly type: "result"; readonly value: Result }
  /** The deadline passed before the computation began or ended. */
  | { readonly type: "too-busy" };

export function tooBusy(what: string): Problem {
  const detail = `too many ${what} are running; the request had no effect, so try again later`;
  return problem("overloaded", detail);
}

interface Waiter {
  readonly isDecided: IsDecided;
  readonly deadline: number;
  /** Wakes the waiter. Only set while it is sleeping. */
  wake: (() => void) | undefined;
}

export class ConcurrencyLimiter {
  readonly #max: number;
  #slots: readonly Permit[] = [];
  /** The waiters, oldest first. A waiter keeps its position if it wakes up and finds no free slot. */
  readonly #waiting = new Set<Waiter>();
  /** The time by which every waiter will have polled again, unless its request was dropped. */
  #polledBy = 0;

  constructor(max: number) {
    this.#max = max;
  }

  async run<Result>(
    steps: Steps<Result>,
    deadline: number,
    isDecided: IsDecided = () => false,
  ): Promise<Computed<Result>> {
    const slot = await this.#enter({ isDecided, deadline, wake: undefined });
    if (slot === undefined) return { type: "too-busy" };
    try {
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done) return { type: "result", value: step.value };
        await yieldToEventLoop();
        slot.renew();
        if (Date.now() >= deadline) return { type: "too-busy" };
      }
    } finally {
      this.#slots = this.#slots.filter((other) => other !== slot);
      this.#wake();
    }
  }

  /** Runs the first step immediately, and waits for a slot only if there are more. */
  async runOrQueue<Result>(steps: Steps<Result>, deadline: number): Promise<Computed<Result>> {
    const first = steps.next();
    return first.done ? { type: "result", value: first.value } : this.run(steps, deadline, first.value);
  }

  /**
   * Wakes the waiters that can proceed. All proofs in a verified batch resume together, so that they share
   * one log write.
   */
  #wake(): void {
    const now = Date.now();
    let free = this.#max - this.#slots.length;
    for (const waiter of this.#waiting) {
      if (now >= waiter.deadline) this.#waiting.delete(waiter);
      else if (waiter.wake !== undefined && (waiter.isDecided() || free-- > 0)) {
        waiter.wake();
        waiter.wake = undefined;
      }
    }
  }

  async #enter(waiter: Waiter): Promise<Permit | undefined> {
    try {
      for (;;) {
        const now = Date.now();
        if (this.#slots.length >= this.#max) {
          this.#slots = this.#slots.filter((slot) => slot.idleMs(now) < ABANDONED_MS);
        }
        const isNew = !this.#waiting.has(waiter);
        const givesWay =
          isNew && now <= this.#polledBy && [...this.#waiting].some(({ wake }) => wake !== undefined);
        if ((this.#slots.length < this.#max && !givesWay) || waiter.isDecided()) {
          const slot = new Permit();
          this.#slots = [...this.#slots, slot];
          return slot;
        }
        const pauseMs = POLL_MS * (0.5 + Math.random());
        if (now + pauseMs >= waiter.deadline) return undefined;
        this.#waiting.add(waiter);
        this.#polledBy = Math.max(this.#polledBy, now + pauseMs);
        // The waiter clears the timer itself, because only the request that set a timer can clear it.
        const woken = Promise.withResolvers<void>();
        const stopTimer = startTimer(pauseMs, woken.resolve);
        waiter.wake = woken.resolve;
        await woken.promise;
        stopTimer();
      }
    } finally {
      this.#waiting.delete(waiter);
    }
  }
}

/**
 * Limits concurrent statement computations. Each kind of computation has its own limiter, so that one kind
 * can't hold up another.
 */
export const statements = new ConcurrencyLimiter(2);
/** Limits the verification of proofs that complete a task. */
export const verifications = new ConcurrencyLimiter(2);
/** Limits concurrent verifications for `POST /api/v1/proofs/verify`. */
export const proofChecks = new ConcurrencyLimiter(1);
/** Limits the verification of stored proofs that a submission would receive as `cached`. */
export const cacheChecks = new ConcurrencyLimiter(2);
