/**
 * Shares the workers' time between circuits by start-time fair queueing (Goyal, Vin and Cheng, 1996), so that
 * short proofs do not wait behind hours of long ones. The next task comes from the circuit that has received
 * the least worker time. Each lease is charged the average run time of its circuit, and a task's priority
 * gives its circuit a bonus. The queue decides the order within a circuit.
 *
 * A change of circuit can force a worker to load another key. The worker therefore stays with its circuit
 * until the other circuit is behind its fair share by {@link LEAD_FACTOR} times the cost of that load.
 */
import type { KeyLoadCosts } from "../commands.ts";
import type { CircuitShare, Instant } from "../records.ts";

/** When circuits compete for a worker, each point of a task's priority gives its circuit this much credit. */
export const PRIORITY_RUN_MS = 1_000;
/**
 * Caps the credit of a circuit that has received less worker time than the others. The cap exceeds the
 * largest difference that priorities can make.
 */
export const CREDIT_MS_MAX = 300_000;
/**
 * A worker switches to a circuit whose proving key it must load only if that circuit is behind its fair share
 * by ten times the load time. It switches back when that circuit is ahead by as much. Loading keys therefore
 * takes at most a twentieth of a worker's time.
 */
export const LEAD_FACTOR = 10;
/** Caps the assumed key load time, because workers report it themselves and could send any value. */
export const KEY_LOAD_MS_MAX = 3_600_000;
/** Assumed run time until the first attempt has ended. */
const RUN_MS_FIRST = 1_000;
/** The weight of the latest run time in the exponential moving average. */
const RUN_WEIGHT = 1 / 8;

/** Returns the worker's reported load time for this circuit's key, or 0. */
export function keyLoadMs(costs: KeyLoadCosts | undefined, circuit: string): number {
  return costs && Object.hasOwn(costs, circuit) ? Math.min(costs[circuit] ?? 0, KEY_LOAD_MS_MAX) : 0;
}

/** The first waiting task of a circuit. */
interface Candidate {
  readonly circuit: string;
  readonly priority: number;
}

function average(before: number | undefined, ms: number): number {
  return Math.max(1, Math.round(before === undefined ? ms : before + (ms - before) * RUN_WEIGHT));
}

export class FairShare {
  readonly #shares: Map<string, CircuitShare>;

  constructor(stored: Readonly<Record<string, CircuitShare>>) {
    this.#shares = new Map(Object.entries(stored));
  }

  get stored(): Readonly<Record<string, CircuitShare>> {
    return Object.fromEntries(this.#shares);
  }

  servedMs(circuit: string): number {
    return this.#shares.get(circuit)?.served_ms ?? 0;
  }

  /** Expected run time of a lease. */
  runMs(circuit: string): number {
    return this.#shares.get(circuit)?.run_ms ?? RUN_MS_FIRST;
  }

  /**
   * Returns the average run time of recent successful proofs. For state from older versions, falls back to
   * the average of all attempts.
   */
  usualMs(circuit: string): number | undefined {
    const { run_ms, usual_ms = run_ms }: Partial<CircuitShare> = this.#shares.get(circuit) ?? {};
    return usual_ms ?? undefined;
  }

  /**
   * Raises a circuit's used worker time to the lowest among the other `waiting` circuits, so that it earns no
   * credit for having been idle. Call this when the circuit has waiting tasks again.
   */
  startWaiting(circuit: string, waiting: readonly string[]): void {
    const served = waiting.map((other) => this.servedMs(other));
    const equal = served.length > 0 ? Math.min(...served) : this.#most();
    this.set(circuit, Math.max(this.servedMs(circuit), equal));
  }

  /** Adds a finished attempt's run time to the average. */
  recordRun(circuit: string, ms: Instant): void {
    const share = this.#shares.get(circuit);
    this.#shares.set(circuit, { served_ms: 0, ...share, run_ms: average(share?.run_ms, ms) });
  }

  /**
   * Updates the average run time of successful proofs. Call it before `recordRun`, because `usualMs` falls
   * back on `run_ms`, which must not include this attempt yet.
   *
   * @param ms The run time. Pass undefined if the attempt failed or loaded a key, to leave the average
   *   unchanged.
   */
  recordUsual(circuit: string, ms: number | undefined): void {
    const before = this.usualMs(circuit);
    const usualMs = ms === undefined ? (before ?? null) : average(before, ms);
    this.#shares.set(circuit, { served_ms: 0, ...this.#shares.get(circuit), usual_ms: usualMs });
  }

  startRound(changeMs: KeyLoadCosts = {}): Round {
    return new Round(this, changeMs);
  }

  set(circuit: string, servedMs: number): void {
    this.#shares.set(circuit, { ...this.#shares.get(circuit), served_ms: servedMs });
  }

  #most(): number {
    let most = 0;
    for (const { served_ms } of this.#shares.values()) most = Math.max(most, served_ms);
    return most;
  }
}

/**
 * Chooses which circuits to serve during one pull. It charges worker time to a private copy of the shares,
 * which `commit` writes back.
 */
export class Round {
  readonly #shares: FairShare;
  readonly #taken = new Map<string, number>();
  readonly #changeMs: KeyLoadCosts;

  constructor(shares: FairShare, changeMs: KeyLoadCosts) {
    this.#shares = shares;
    this.#changeMs = changeMs;
  }

  /**
   * Returns the candidate whose circuit has received the least time. In a tie, the circuit with the shorter
   * run time wins.
   * @param before breaks any remaining tie
   */
  next<Each extends Candidate>(
    candidates: readonly Each[],
    before: (a: Each, b: Each) => boolean,
  ): Each | undefined {
    // A circuit's credit is capped relative to the circuit that has used the most worker time. That circuit's
    // last lease is subtracted, because a lease is charged in advance and has not run yet.
    const latest = Math.max(
      ...candidates.map(({ circuit }) => this.#served(circuit) - this.#shares.runMs(circuit)),
    );
    let first: { readonly candidate: Each; readonly tag: number; readonly run_ms: number } | undefined;
    for (const candidate of candidates) {
      const { circuit, priority } = candidate;
      const leadMs = LEAD_FACTOR * keyLoadMs(this.#changeMs, circuit);
      const served = Math.max(this.#served(circuit), latest - CREDIT_MS_MAX - leadMs);
      this.#taken.set(circuit, served);
      const tag = served + leadMs - priority * PRIORITY_RUN_MS;
      const runMs = this.#shares.runMs(circuit);
      const order = first === undefined ? -1 : tag - first.tag || runMs - first.run_ms;
      if (first === undefined || order < 0 || (order === 0 && before(candidate, first.candidate)))
        first = { candidate, tag, run_ms: runMs };
    }
    return first?.candidate;
  }

  grant(circuit: string): void {
    this.#taken.set(circuit, this.#served(circuit) + this.#shares.runMs(circuit));
  }

  /**
   * Refunds the worker time that `grant` charged to a circuit, when a task returns to the queue without
   * running.
   */
  refund(circuit: string): void {
    this.#taken.set(circuit, Math.max(0, this.#served(circuit) - this.#shares.runMs(circuit)));
  }

  commit(): void {
    for (const [circuit, servedMs] of this.#taken) this.#shares.set(circuit, servedMs);
  }

  #served(circuit: string): number {
    return this.#taken.get(circuit) ?? this.#shares.servedMs(circuit);
  }
}
