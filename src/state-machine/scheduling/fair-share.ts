/**
 * Shares the workers' time fairly between circuits, so that short proofs do not wait for hours of long ones. The next task comes
 * from the circuit that has received the least time. A lease counts with the average run time of its circuit. This is start-time
 * fair queueing (Goyal, Vin and Cheng, 1996). Within a circuit, the queue decides the order. Priorities also count between
 * circuits.
 *
 * A worker that would have to load another key stays with its circuit, until that is ahead of the other by {@link LEAD_FACTOR} times
 * the cost of the change.
 */
import type { ChangeCosts } from "../commands.ts";
import type { CircuitShare, Instant } from "../records.ts";

/** Between circuits, one point of priority is worth this much worker time. */
export const PRIORITY_RUN_MS = 1_000;
/** Limit for the time that a circuit can be owed. It is more than priorities can delay a circuit. */
export const CREDIT_MS_MAX = 300_000;
/** With this factor, changing circuits takes at most a twentieth of a worker's time, because each circuit leads in turn. */
export const LEAD_FACTOR = 10;
/** Limits the cost of a change, because a worker can state any cost. */
export const CHANGE_MS_MAX = 3_600_000;
/** Assumed run time until the first attempt has ended. */
const RUN_MS_FIRST = 1_000;
/** Weight of the last run in the average. */
const RUN_WEIGHT = 1 / 8;

/** What a worker says that a change to this circuit costs it. */
export function changeMs(costs: ChangeCosts | undefined, circuit: string): number {
  return costs && Object.hasOwn(costs, circuit) ? Math.min(costs[circuit] ?? 0, CHANGE_MS_MAX) : 0;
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

  /** Average run time of recent proofs. Older rules kept only that of all attempts. */
  usualMs(circuit: string): number | undefined {
    const { run_ms, usual_ms = run_ms }: Partial<CircuitShare> = this.#shares.get(circuit) ?? {};
    return usual_ms ?? undefined;
  }

  /** The circuit has waiting tasks again. It is not owed time for the period in which it had none. */
  startWaiting(circuit: string, waiting: readonly string[]): void {
    const served = waiting.map((other) => this.servedMs(other));
    const equal = served.length > 0 ? Math.min(...served) : this.#most();
    this.set(circuit, Math.max(this.servedMs(circuit), equal));
  }

  /** Adds the run time of an ended attempt to the average. */
  recordRun(circuit: string, ms: Instant): void {
    const share = this.#shares.get(circuit);
    this.#shares.set(circuit, { served_ms: 0, ...share, run_ms: average(share?.run_ms, ms) });
  }

  /** Call it before `recordRun`. @param ms undefined for an attempt that failed or loaded a key */
  recordUsual(circuit: string, ms: number | undefined): void {
    const before = this.usualMs(circuit);
    const usual_ms = ms === undefined ? (before ?? null) : average(before, ms);
    this.#shares.set(circuit, { served_ms: 0, ...this.#shares.get(circuit), usual_ms });
  }

  startRound(change_ms: ChangeCosts = {}): Round {
    return new Round(this, change_ms);
  }

  set(circuit: string, served_ms: number): void {
    this.#shares.set(circuit, { ...this.#shares.get(circuit), served_ms });
  }

  #most(): number {
    let most = 0;
    for (const { served_ms } of this.#shares.values()) most = Math.max(most, served_ms);
    return most;
  }
}

/** Chooses the circuits for the tasks of one grant. Changes the shares only when it is committed. */
export class Round {
  readonly #shares: FairShare;
  readonly #taken = new Map<string, number>();
  readonly #change_ms: ChangeCosts;

  constructor(shares: FairShare, change_ms: ChangeCosts) {
    this.#shares = shares;
    this.#change_ms = change_ms;
  }

  /** With equal shares, the circuit with the shorter run time is first. @param before decides if these are equal too */
  next<Each extends Candidate>(
    candidates: readonly Each[],
    before: (a: Each, b: Each) => boolean,
  ): Each | undefined {
    // The credit is measured from the start of the last lease, because other circuits are not owed its run time yet.
    const latest = Math.max(
      ...candidates.map(({ circuit }) => this.#served(circuit) - this.#shares.runMs(circuit)),
    );
    let first: { readonly candidate: Each; readonly tag: number; readonly run_ms: number } | undefined;
    for (const candidate of candidates) {
      const { circuit, priority } = candidate;
      const lead_ms = LEAD_FACTOR * changeMs(this.#change_ms, circuit);
      const served = Math.max(this.#served(circuit), latest - CREDIT_MS_MAX - lead_ms);
      this.#taken.set(circuit, served);
      const tag = served + lead_ms - priority * PRIORITY_RUN_MS;
      const run_ms = this.#shares.runMs(circuit);
      const order = first === undefined ? -1 : tag - first.tag || run_ms - first.run_ms;
      if (first === undefined || order < 0 || (order === 0 && before(candidate, first.candidate)))
        first = { candidate, tag, run_ms };
    }
    return first?.candidate;
  }

  grant(circuit: string): void {
    this.#taken.set(circuit, this.#served(circuit) + this.#shares.runMs(circuit));
  }

  /** Undoes the grant of a task that has gone back to the queue. */
  refund(circuit: string): void {
    this.#taken.set(circuit, Math.max(0, this.#served(circuit) - this.#shares.runMs(circuit)));
  }

  commit(): void {
    for (const [circuit, served_ms] of this.#taken) this.#shares.set(circuit, served_ms);
  }

  #served(circuit: string): number {
    return this.#taken.get(circuit) ?? this.#shares.servedMs(circuit);
  }
}
