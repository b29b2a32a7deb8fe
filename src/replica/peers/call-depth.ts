/**
 * Keeps calls between replicas below Cloudflare's nesting limit of about 16.
 *
 * Cloudflare attributes an object's outgoing calls to the latest request that it received. When two replicas
 * call each other, as they do during a snapshot transfer, the depth therefore grows with every exchange. To
 * track this, each call carries its depth. A replica that is too deep holds its calls until an external event
 * resets the depth, and sets an alarm to make sure that one arrives.
 */

/** The depth of an external event, meaning an alarm or a request from the router. */
export const EXTERNAL_DEPTH = 1;
/**
 * Raft messages have a higher depth limit than other calls. During a snapshot transfer, the follower
 * therefore reaches its limit first and waits for an alarm, while the leader keeps sending.
 */
const RAFT_DEPTH_MAX = 12;
const OTHER_DEPTH_MAX = 8;
/**
 * How often to set the alarm again while calls are held. An object has only one alarm, so other code may have
 * overwritten ours.
 */
const ALARM_RETRY_MS = 1_000;
/**
 * How long to remember an outgoing call's depth. This covers the call itself, and any call that the peer
 * makes back to us as a result.
 */
const RECENT_MS = 2_000;

export class CallDepth {
  /** The depth of the newest event. */
  current = EXTERNAL_DEPTH;
  /** The number of calls that Cloudflare has rejected as too deeply nested. */
  errors = 0;
  readonly #setAlarm: () => void;
  readonly #held = new Set<{ readonly path: string; readonly call: () => void }>();
  /** The deepest of the recent calls. */
  #sent = { depth: 0, at: 0 };
  #alarmSetAt = Number.NEGATIVE_INFINITY;

  /** @param setAlarm Schedules an immediate alarm. */
  constructor(setAlarm: () => void) {
    this.#setAlarm = setAlarm;
  }

  /**
   * Records the depth of an incoming event. Any held calls that are now allowed are made immediately, before
   * a deeper event can arrive.
   */
  entered(depth: number): void {
    this.current = depth;
    if (depth === EXTERNAL_DEPTH) this.#alarmSetAt = Number.NEGATIVE_INFINITY;
    for (const held of this.#held) {
      if (!this.allows(held.path)) continue;
      this.#held.delete(held);
      held.call();
    }
  }

  /**
   * Records the depth of a peer's call. If the call doesn't report one, we estimate it: a read index
   * request originates from a client request, and anything else is assumed to be nested in our deepest recent
   * call.
   */
  enteredByPeer(path: string, reportedDepth: string): void {
    const guessed = path === "/peer/read-index" ? EXTERNAL_DEPTH : this.#sent.depth;
    this.entered(Number(reportedDepth) || guessed + 1);
  }

  allows(path: string): boolean {
    return this.current < (path === "/peer" ? RAFT_DEPTH_MAX : OTHER_DEPTH_MAX);
  }

  /** Defers a call until the depth allows it. The call is dropped if `signal` is aborted first. */
  hold<Result>(path: string, signal: AbortSignal, call: () => Promise<Result>): Promise<Result> {
    if (Date.now() - this.#alarmSetAt >= ALARM_RETRY_MS) {
      this.#alarmSetAt = Date.now();
      this.#setAlarm();
    }
    return new Promise((resolve) => {
      const held = { path, call: () => resolve(call()) };
      this.#held.add(held);
      signal.addEventListener("abort", () => this.#held.delete(held));
    });
  }

  /** Returns the depth of a call made now. `stubDepth` is the depth at which its stub was first used. */
  next(stubDepth: number): number {
    const depth = Math.max(this.current, stubDepth) + 1;
    const at = Date.now();
    if (depth >= this.#sent.depth || at - this.#sent.at > RECENT_MS) this.#sent = { depth, at };
    return depth;
  }

  /**
   * Handles a failed call. If Cloudflare rejected it as too deep, our count was too low, so we assume the
   * maximum.
   */
  failed(error: unknown): void {
    if (!(error instanceof Error && /depth limit/i.test(error.message))) return;
    this.errors++;
    this.current = RAFT_DEPTH_MAX;
  }
}
