/**
 * Provides the timestamps for log entries, which determine when tasks become due, leases expire and old data
 * is deleted. A single wrong clock must not control this, so the leader compares the clock readings that
 * voters include in every response.
 *
 * Log time advances at the rate of the steady clock, within a range set by a quorum's readings: their median,
 * or the interval between the middle two. If it is behind that range, it jumps forward. If it is ahead, it
 * runs at half speed. It must never go backward, and stopping it could stretch a one-second delay to an hour.
 * It never jumps without recent readings from a quorum.
 */
import { type Configuration, isQuorum, votersOf } from "../../raft/index.ts";

/** Clocks that are within this much of each other are considered to agree. */
export const CLOCK_TOLERANCE_MS = 1_000;
/** Clock jumps and pauses shorter than this are indistinguishable from a slow event. */
const NOTICEABLE_MS_MIN = 2_000;
const NONE: ReadonlyMap<string, number> = new Map();

/** Returns the shortest gap that we treat as a clock jump or pause, given the current leader timeout. */
export function noticeableMs(timeoutMs: number): number {
  return Math.max(NOTICEABLE_MS_MIN, 2 * timeoutMs);
}

export interface LogClockOptions {
  readonly id: string;
  /** The steady clock. */
  readonly now: () => number;
  /** Returns the current timeout for a peer's response. */
  readonly timeout_ms: () => number;
}

interface Reading {
  /**
   * The peer's wall clock time at {@link at}. We substitute our own if the two agreed or the peer didn't
   * report one.
   */
  readonly time: number;
  /** When the reading was taken, on the steady clock. */
  readonly at: number;
}

export class LogClock {
  /**
   * How far this replica's clock was ahead of the quorum's when it last compared them as leader. Negative if
   * it was behind.
   */
  own_ahead_ms = 0;
  /** How far log time is ahead of the quorum's clocks, or 0 if unknown. */
  log_ahead_ms = 0;
  /** The voters whose clocks are wrong, and how far they are ahead. */
  wrong: ReadonlyMap<string, number> = NONE;
  /**
   * Whether log time is reliable enough to timestamp an entry. If false, it may lag until the pending peer
   * responses bring fresh clock readings.
   */
  settled = false;
  readonly #options: LogClockOptions;
  readonly #readings = new Map<string, Reading>();
  #time = 0;
  #updatedAt: number;
  /** The start of the current unbroken period with recent readings from a quorum. */
  #majoritySince: number | undefined;
  #jumpedMs = 0;

  constructor(options: LogClockOptions) {
    this.#options = options;
    this.#updatedAt = options.now();
  }

  /**
   * Records the time that a peer reported. The peer read its clock at some point during the round trip, so
   * any reading within that interval, give or take CLOCK_TOLERANCE_MS, counts as agreeing with our clock.
   *
   * @param sentAt When the request was sent, on the steady clock.
   * @param timeoutMs The response timeout for this peer.
   */
  answered(peer: string, time: number | undefined, sentAt: number, timeoutMs: number): void {
    const at = this.#options.now();
    const tookMs = at - sentAt;
    // Ignore very long round trips. Our clock may have jumped during the call, making the interval so wide
    // that any reading would agree.
    if (tookMs >= noticeableMs(timeoutMs)) return;
    const own = Date.now();
    const agrees =
      time === undefined || (time < own + CLOCK_TOLERANCE_MS && time > own - tookMs - CLOCK_TOLERANCE_MS);
    this.#readings.set(peer, { time: agrees ? own : time, at });
  }

  /**
   * Advances log time and returns the timestamp for new entries. Call it before every event.
   *
   * @param floor The timestamp of the last entry.
   * @param configuration The Raft configuration, or undefined if this replica is neither the leader nor a
   *   candidate.
   */
  update(floor: number, configuration: Configuration | undefined): number {
    const now = this.#options.now();
    const own = Date.now();
    const timeoutMs = this.#options.timeout_ms();
    const recentMs = noticeableMs(timeoutMs);
    // A long gap could be a jump of our own clock, so ignore it and rely on the quorum's readings.
    const passedMs = now - this.#updatedAt < recentMs ? now - this.#updatedAt : 0;
    this.#updatedAt = now;

    const voters = configuration === undefined ? [] : votersOf(configuration);
    const clocks = new Map<string, number>();
    for (const voter of voters) {
      const reading = this.#readings.get(voter);
      if (voter === this.#options.id) clocks.set(voter, own);
      else if (reading !== undefined && now - reading.at < recentMs)
        clocks.set(voter, reading.time + now - reading.at);
    }
    const hasMajority = configuration !== undefined && isQuorum(configuration, (voter) => clocks.has(voter));
    const sorted = hasMajority ? [...clocks.values()].sort((a, b) => a - b) : [];
    const earliest = sorted[(sorted.length - 1) >> 1] ?? 0;
    const latest = sorted[sorted.length >> 1] ?? own;

    const before = Math.max(this.#time, floor);
    const paced = Math.max(before + passedMs / 2, Math.min(before + passedMs, latest));
    this.#time = Math.max(paced, earliest);
    this.#jumpedMs += this.#time - paced;

    this.#majoritySince = hasMajority ? (this.#majoritySince ?? now) : undefined;
    // If two clocks disagree, either could be wrong, so wait up to one timeout for a third reading.
    this.settled =
      this.#majoritySince !== undefined &&
      (latest - earliest < CLOCK_TOLERANCE_MS ||
        clocks.size === voters.length ||
        now - this.#majoritySince >= timeoutMs);
    this.log_ahead_ms = hasMajority ? Math.max(0, this.#time - latest) : 0;
    if (hasMajority) this.#updateSkew(clocks, own, Math.min(this.#time, latest));
    else if (configuration === undefined) this.#updateSkew(NONE, own, own);
    return Math.floor(this.#time);
  }

  #updateSkew(clocks: ReadonlyMap<string, number>, own: number, reference: number): void {
    this.own_ahead_ms = Math.abs(own - reference) < CLOCK_TOLERANCE_MS ? 0 : own - reference;
    const wrong = [...clocks].filter(([, time]) => Math.abs(time - reference) >= CLOCK_TOLERANCE_MS);
    this.wrong = wrong.length === 0 ? NONE : new Map(wrong.map(([voter, time]) => [voter, time - reference]));
  }

  /**
   * Discards all readings when the cluster wakes. If our clock was set back while idle, old readings would
   * look recent.
   */
  woken(): void {
    this.#readings.clear();
    this.#majoritySince = undefined;
    this.settled = false;
  }

  /** Returns how far log time has jumped forward since the last call. */
  takeForwardJump(): number {
    const ms = this.#jumpedMs;
    this.#jumpedMs = 0;
    return ms;
  }

  /**
   * Estimates the current log time, even while the cluster is idle. The estimate is never used to expire or
   * delete anything.
   */
  estimate(wall = Date.now()): number {
    return Math.max(Math.floor(this.#time), wall - this.own_ahead_ms);
  }

  /** Converts a log time to the corresponding time on this replica's wall clock. */
  onWallClock(time: number): number {
    const wall = Date.now();
    return time + wall - this.estimate(wall);
  }

  /** Returns how far log time will advance in `ms` milliseconds of real time. */
  passesIn(ms: number): number {
    return ms - Math.floor(Math.min(this.log_ahead_ms, ms / 2));
  }
}
