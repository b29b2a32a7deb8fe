/**
 * The replica's recurring timer, which works around Cloudflare's per-invocation limits.
 *
 * Subrequests made from a timer count against the invocation that set it, and each invocation has a
 * subrequest limit. So we periodically recreate the timer from an incoming request, which is a new
 * invocation. A leader that receives no requests uses the alarm to get one. Having a peer call it wouldn't
 * work, because Cloudflare also limits call depth, and a timer inherits the depth of the call that set it.
 */
import { LazyTimer } from "../../runtime/lazy-timer.ts";

export interface InvocationLimits {
  /** How long the timer can run in one invocation before it needs a new one. */
  readonly age_ms: number;
  readonly subrequests: number;
}

/** Recreating the timer has a cost, so incoming requests do it only about this often. */
const RENEW_AFTER_MS_MAX = 1000;
const RENEW_AFTER_SUBREQUESTS_MAX = 250;
/** The minimum interval between attempts to get a new invocation through the alarm. */
const RENEW_AGAIN_MS = 1000;

export class InvocationTimer {
  readonly #limits: InvocationLimits;
  readonly #run: () => void;
  readonly #renew: (now: number) => void;
  #timer: LazyTimer;
  #due = Number.POSITIVE_INFINITY;
  #startedAt: number;
  #subrequests = 0;
  #renewedAt = Number.NEGATIVE_INFINITY;
  /** The highest number of subrequests made in one invocation, for the metrics. */
  longest = 0;

  /** @param renew Requests a new invocation, which must then call {@link entered}. */
  constructor(limits: InvocationLimits, now: number, run: () => void, renew: (now: number) => void) {
    this.#startedAt = now;
    this.#limits = limits;
    this.#run = run;
    this.#timer = new LazyTimer(run);
    this.#renew = renew;
  }

  /**
   * Called at the start of each invocation. Moves the timer to that invocation, unless the previous one is
   * still fresh.
   */
  entered(now: number): void {
    const { age_ms, subrequests } = this.#limits;
    const young =
      now - this.#startedAt < Math.min(RENEW_AFTER_MS_MAX, age_ms / 2) &&
      this.#subrequests < Math.min(RENEW_AFTER_SUBREQUESTS_MAX, subrequests / 2);
    if (young) return;
    this.#startedAt = now;
    this.#subrequests = 0;
    this.#renewedAt = Number.NEGATIVE_INFINITY;
    const due = this.#due;
    this.stop();
    // Create a new LazyTimer, because the old one would reuse a timeout from the previous invocation.
    this.#timer = new LazyTimer(this.#run);
    if (due !== Number.POSITIVE_INFINITY) this.arm(due, now);
  }

  countSubrequest(): void {
    this.#subrequests++;
    if (this.#subrequests > this.longest) this.longest = this.#subrequests;
  }

  /**
   * When the timer is due, or undefined if it isn't set. It remains set while the timer fires, so that
   * callers can measure how late it was.
   */
  get due(): number | undefined {
    return this.#due === Number.POSITIVE_INFINITY ? undefined : this.#due;
  }

  /**
   * Ensures that the timer fires no later than `due`. An earlier timer is left alone, since firing early is
   * harmless. An overdue timer is replaced, because the current event has already done its work, and a
   * replica shouldn't look stalled just because a stream of events delays its timer.
   */
  arm(due: number | undefined, now: number): void {
    if (due === undefined) {
      this.stop();
      return;
    }
    const { age_ms, subrequests } = this.#limits;
    const exhausted = now - this.#startedAt >= age_ms || this.#subrequests >= subrequests;
    if (exhausted && now - this.#renewedAt >= RENEW_AGAIN_MS) {
      this.#renewedAt = now;
      this.#renew(now);
    }
    if (this.#timer.isSet && this.#due <= due + 1 && this.#due >= now) return;
    this.#due = due;
    this.#timer.set(Math.max(1, due - now));
  }

  stop(): void {
    this.#timer.stop();
    this.#due = Number.POSITIVE_INFINITY;
  }
}
