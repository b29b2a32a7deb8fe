/**
 * The replica's timer, which is set again whenever it has fired.
 *
 * The platform counts a timer, and the subrequests made when it fires, for the invocation that set it, and limits the subrequests
 * of an invocation. So incoming events, which are invocations of their own, set the timer again. A leader without incoming events
 * gets one from the platform's alarm. An event from another replica would not do: the platform also limits how deep calls between
 * objects are nested, and a timer inherits the depth of the call that set it.
 */
import { LazyTimer } from "../../runtime/lazy-timer.ts";

export interface InvocationLimits {
  /** Without an incoming event for so long, the timer needs a new invocation. */
  readonly age_ms: number;
  readonly subrequests: number;
}

/** Incoming events set the timer again at most this often, because setting it takes time. */
const RENEW_AFTER_MS_MAX = 1000;
const RENEW_AFTER_SUBREQUESTS_MAX = 250;
/** The time that must pass before the alarm is set again. */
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
  /** Most subrequests of one invocation; shown in the metrics. */
  longest = 0;

  /** @param renew asks for an event, which must call {@link entered} */
  constructor(limits: InvocationLimits, now: number, run: () => void, renew: (now: number) => void) {
    this.#startedAt = now;
    this.#limits = limits;
    this.#run = run;
    this.#timer = new LazyTimer(run);
    this.#renew = renew;
  }

  /** An event has come in. */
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
    // The old one would go on with a timer of the earlier invocation.
    this.#timer = new LazyTimer(this.#run);
    if (due !== Number.POSITIVE_INFINITY) this.arm(due, now);
  }

  countSubrequest(): void {
    this.#subrequests++;
    if (this.#subrequests > this.longest) this.longest = this.#subrequests;
  }

  /** When the timer is due, also while it is firing, so that its delay can be measured; undefined if it is not set. */
  get due(): number | undefined {
    return this.#due === Number.POSITIVE_INFINITY ? undefined : this.#due;
  }

  /**
   * Fires at `due` at the latest. An earlier timer stays: to fire early does no harm. An overdue timer is replaced: this event has
   * done its work, and a replica with many events does not count as held up because its timers fire late.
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
