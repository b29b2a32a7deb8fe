/**
 * The time of log entries, by which tasks fall due, leases expire and old data is deleted. One wrong clock must not decide it, so
 * the leader compares the voters' clocks, which come with every answer.
 *
 * The log's time goes on at the pace of the steady clock, within the range that a majority's clocks allow: their median, or between
 * the two in the middle. If it is earlier, it leaps forward. If it is later, it runs at half pace, because it must never go back and
 * a delay of a second must not take an hour. Without recent readings of a majority it never leaps.
 */
import { type Configuration, isQuorum, votersOf } from "../../raft/index.ts";

/** Clocks that differ by less agree. */
export const CLOCK_TOLERANCE_MS = 1_000;
/** Steps and pauses below this cannot be told from a slow event. */
const NOTICEABLE_MS_MIN = 2_000;
const NONE: ReadonlyMap<string, number> = new Map();

/** How much time may pass unobserved in a group that waits so long for a leader or a majority. */
export function noticeableMs(timeout_ms: number): number {
  return Math.max(NOTICEABLE_MS_MIN, 2 * timeout_ms);
}

export interface LogClockOptions {
  readonly id: string;
  /** The steady clock. */
  readonly now: () => number;
  /** How long an answer may take. */
  readonly timeout_ms: () => number;
}

interface Reading {
  /** The peer's clock at {@link at}; this replica's if the two agreed, or the peer did not say. */
  readonly time: number;
  /** When the reading was taken, on the steady clock. */
  readonly at: number;
}

export class LogClock {
  /** How far this replica's clock is ahead of the majority's, as last seen as leader; negative if it is behind. */
  own_ahead_ms = 0;
  /** How far the log's time is ahead of the majority's clocks; 0 if that is not known. */
  log_ahead_ms = 0;
  /** The voters whose clocks are wrong, and how far they are ahead. */
  wrong: ReadonlyMap<string, number> = NONE;
  /** Whether the time is good enough for an entry. If not, it may be too early, and answers that are under way will tell. */
  settled = false;
  readonly #options: LogClockOptions;
  readonly #readings = new Map<string, Reading>();
  #time = 0;
  #updatedAt: number;
  /** Since when there are recent readings of a majority. */
  #majoritySince: number | undefined;
  #leapt_ms = 0;

  constructor(options: LogClockOptions) {
    this.#options = options;
    this.#updatedAt = options.now();
  }

  /**
   * A peer has answered. It read its clock between the request and the answer, so a difference within that time is none.
   *
   * @param askedAt on the steady clock
   * @param timeout_ms how long this peer may take
   */
  answered(peer: string, time: number | undefined, askedAt: number, timeout_ms: number): void {
    const at = this.#options.now();
    const took_ms = at - askedAt;
    // This replica's clock may have leapt meanwhile, and would then agree with every other.
    if (took_ms >= noticeableMs(timeout_ms)) return;
    const own = Date.now();
    const agrees =
      time === undefined || (time < own + CLOCK_TOLERANCE_MS && time > own - took_ms - CLOCK_TOLERANCE_MS);
    this.#readings.set(peer, { time: agrees ? own : time, at });
  }

  /**
   * Must be called before every event. Returns the time for new entries.
   *
   * @param floor the time of the last entry
   * @param configuration undefined if this replica does not lead or campaign
   */
  update(floor: number, configuration: Configuration | undefined): number {
    const now = this.#options.now();
    const own = Date.now();
    const timeout_ms = this.#options.timeout_ms();
    const recent_ms = noticeableMs(timeout_ms);
    // After a longer gap, only the other clocks can tell how much time has passed.
    const passed_ms = now - this.#updatedAt < recent_ms ? now - this.#updatedAt : 0;
    this.#updatedAt = now;

    const voters = configuration === undefined ? [] : votersOf(configuration);
    const clocks = new Map<string, number>();
    for (const voter of voters) {
      const reading = this.#readings.get(voter);
      if (voter === this.#options.id) clocks.set(voter, own);
      else if (reading !== undefined && now - reading.at < recent_ms)
        clocks.set(voter, reading.time + now - reading.at);
    }
    const hasMajority = configuration !== undefined && isQuorum(configuration, (voter) => clocks.has(voter));
    const sorted = hasMajority ? [...clocks.values()].sort((a, b) => a - b) : [];
    const earliest = sorted[(sorted.length - 1) >> 1] ?? 0;
    const latest = sorted[sorted.length >> 1] ?? own;

    const before = Math.max(this.#time, floor);
    const paced = Math.max(before + passed_ms / 2, Math.min(before + passed_ms, latest));
    this.#time = Math.max(paced, earliest);
    this.#leapt_ms += this.#time - paced;

    this.#majoritySince = hasMajority ? (this.#majoritySince ?? now) : undefined;
    // Of two clocks that differ, either may be the wrong one, so a third is awaited for as long as an answer may take.
    this.settled =
      this.#majoritySince !== undefined &&
      (latest - earliest < CLOCK_TOLERANCE_MS ||
        clocks.size === voters.length ||
        now - this.#majoritySince >= timeout_ms);
    this.log_ahead_ms = hasMajority ? Math.max(0, this.#time - latest) : 0;
    if (hasMajority) this.#judge(clocks, own, Math.min(this.#time, latest));
    else if (configuration === undefined) this.#judge(NONE, own, own);
    return Math.floor(this.#time);
  }

  #judge(clocks: ReadonlyMap<string, number>, own: number, right: number): void {
    this.own_ahead_ms = Math.abs(own - right) < CLOCK_TOLERANCE_MS ? 0 : own - right;
    const wrong = [...clocks].filter(([, time]) => Math.abs(time - right) >= CLOCK_TOLERANCE_MS);
    this.wrong = wrong.length === 0 ? NONE : new Map(wrong.map(([voter, time]) => [voter, time - right]));
  }

  /** The group wakes. If this replica's clock was set back meanwhile, old readings would look recent. */
  woken(): void {
    this.#readings.clear();
    this.#majoritySince = undefined;
    this.settled = false;
  }

  /** How far the time has leapt since the last call. */
  takeLeap(): number {
    const ms = this.#leapt_ms;
    this.#leapt_ms = 0;
    return ms;
  }

  /** The log's time as far as this replica can guess it, also in an idle group. Nothing is expired or deleted by it. */
  estimate(wall = Date.now()): number {
    return Math.max(Math.floor(this.#time), wall - this.own_ahead_ms);
  }

  /** When this replica's wall clock expects the log's time to be `time`. */
  onWallClock(time: number): number {
    const wall = Date.now();
    return time + wall - this.estimate(wall);
  }

  /** How much of the log's time passes within so many real milliseconds. */
  passesIn(ms: number): number {
    return ms - Math.floor(Math.min(this.log_ahead_ms, ms / 2));
  }
}
