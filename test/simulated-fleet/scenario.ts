/**
 * Generates a random scenario from a seed: circuits, heterogeneous machines, tasks, and a period of incidents
 * (the "storm"). The first machine always works once the incidents are over.
 */
import { AUTOMATIC_RULES } from "../../src/state-machine/rules.ts";
import { Random } from "../raft/simulation/random.ts";

export interface CircuitPlan {
  readonly name: string;
  readonly proof_ms: number;
  readonly load_ms: number;
}

/** The cause of a failed attempt. `unknown` stands for exit code 1, which doesn't indicate a cause. */
export type Cause = "unknown" | "machine" | "transient" | "memory" | "disk";

export interface TaskPlan {
  /**
   * Identifies the task's content. Unlike the task ID, it stays the same if the task is resubmitted after a
   * restore.
   */
  readonly name: string;
  readonly at: number;
  readonly circuit: string;
  readonly memory: number;
  readonly proof_ms: number;
  readonly download_ms: number;
  readonly disk: number;
  readonly priority: number;
  readonly deadline_ms: number | undefined;
  /** The number of otherwise successful attempts that fail with a lost connection. */
  readonly hiccups: number;
  /** How far into the proof a failure caused by this task occurs, as a fraction of the proving time. */
  readonly share: number;
  /**
   * A defect that makes the task fail on every machine. With `dead-host`, its input can never be downloaded,
   * and with `kills`, it crashes the machine.
   */
  readonly flaw: Cause | "dead-host" | "kills" | undefined;
  /**
   * The names of earlier tasks whose results this one needs. Any that don't exist yet are submitted along
   * with it.
   */
  readonly parents?: readonly string[];
}

/**
 * A period during which a machine is broken. Proofs that start in it fail after the fraction `share` of their
 * duration.
 */
export interface Fault {
  readonly from: number;
  readonly to: number;
  readonly cause: Cause;
  readonly share: number;
  /** Limits the fault to this circuit's prover. By default, all provers are affected. */
  readonly circuit?: string;
}

export interface MachinePlan {
  readonly name: string;
  /** The machine starts at `from`, and shuts down permanently at `to`. */
  readonly from: number;
  readonly to: number;
  readonly memory: number;
  readonly disk: number;
  /** The factor by which this machine's proofs take longer than usual. */
  readonly slowness: number;
  readonly slots: number;
  readonly circuits: readonly string[];
  /** Whether the pool prefetches tasks. */
  readonly prefetches: boolean;
  /** Whether the pool prefetches more tasks when proofs are short. */
  readonly prefetch_adapts: boolean;
  /** Whether the machine's proxy supports WebSockets. If not, the pool falls back to long polling. */
  readonly sockets: boolean;
  /** How long the pool waits for running proofs to finish during a graceful shutdown. */
  readonly drain_ms: number;
  /** Whether the machine gets a new worker ID on each restart. */
  readonly spot: boolean;
  readonly faults: readonly Fault[];
}

export type Incident = { readonly at: number; readonly ms: number } & (
  | { readonly type: "crash" | "stop" | "offline" | "disk-full"; readonly machine: number }
  | { readonly type: "pause"; readonly circuit: string }
  | { readonly type: "scale-to-zero" | "new-leader" | "restore" }
  /** The cluster runs state machine version `from` until this upgrade. */
  | { readonly type: "upgrade"; readonly from: number }
);

export interface NetworkPlan {
  /** The longest time that a message takes. Most take far less. */
  readonly latency_ms: number;
  /** The fraction of responses that are lost. */
  readonly lost_share: number;
}

export interface Scenario {
  /** Seeds the pools' backoff jitter, and the delay or loss of each message. */
  readonly seed: number;
  readonly network: NetworkPlan;
  readonly lease_ms: number;
  readonly fault_wait_ms: number;
  readonly circuits: readonly CircuitPlan[];
  readonly machines: readonly MachinePlan[];
  readonly tasks: readonly TaskPlan[];
  readonly incidents: readonly Incident[];
  /**
   * Stops the run at this time, even if unprovable tasks are still open. If omitted, all tasks must finish.
   */
  readonly until?: number;
  /** Stops the run once it has written more than this many log entries. */
  readonly commands_max?: number;
}

export const SLOWNESS_MAX = 2;
/** No proof takes longer than this multiple of its circuit's usual time. */
export const SPREAD_MAX = 1.5;
const MEMORIES = [1, 1, 1, 2, 4] as const;
const LARGE = 4;
const FLAWS = ["unknown", "unknown", "machine", "memory", "dead-host", "kills"] as const;
const NEVER = Number.POSITIVE_INFINITY;

/**
 * Makes about half of the tasks depend on some of the few tasks just before them, which produces chains,
 * trees and diamonds.
 */
function withParents(tasks: readonly TaskPlan[], random: Random): readonly TaskPlan[] {
  return tasks.map((task, nth) => {
    if (nth === 0 || random.chance(0.5)) return task;
    const parent = () => `t${random.between(Math.max(0, nth - 6), nth - 1)}`;
    return { ...task, parents: Array.from({ length: random.between(1, 3) }, parent) };
  });
}

/**
 * Modifies a scenario so that the cluster starts on the last release's state machine version, and finalizes its upgrade
 * mid-run.
 */
export function withMidRunUpgrade(scenario: Scenario): Scenario {
  const { seed, incidents, fault_wait_ms } = scenario;
  const random = new Random(seed ^ 0x5a5a5a5a);
  // Time the upgrade to hit one of two busy periods: the start of the run, when most tasks are proved, or the
  // time after `fault_wait_ms`, when failing tasks enter their last round.
  const at = Math.round(
    random.chance(0.25) ? fault_wait_ms * (1 + random.next()) : (fault_wait_ms / 2) * random.next() ** 2,
  );
  return {
    ...scenario,
    incidents: [...incidents, { type: "upgrade", from: AUTOMATIC_RULES, at, ms: 0 }],
  };
}

export function scenarioOf(seed: number, hasGraphs = seed % 3 === 0): Scenario {
  const random = new Random(seed);
  const ofPools = new Random(~seed);
  const spread = (low: number, high: number): number => Math.round(low * (high / low) ** random.next());
  const several = <Item>(length: number, make: (nth: number) => Item): Item[] =>
    Array.from({ length }, (_, nth) => make(nth));

  // Keep large backlogs and fleets rare, because they are slow to simulate.
  const size = seed % 1_000 === 0 ? 10_000 : spread(3, seed % 50 === 0 ? 1_000 : 60);
  const fleet = Math.max(spread(1, random.chance(0.1) ? 50 : 6), Math.ceil(size / 400));
  // Only small fleets get proofs that take hours. Failing machines write log entries every minute, so a long
  // run with a large fleet would be too slow to simulate.
  const usualMs = spread(2_000, (3 * 3_600_000) / Math.max(fleet, size / 20) ** 2 + 20_000);
  // Use longer leases for longer proofs. Otherwise, simulating hours of heartbeats would dominate the run
  // time.
  const leaseMs = Math.max(30_000, Math.round(usualMs / 4));
  const stormMs = Math.max(20 * leaseMs, 8 * usualMs);

  const circuits = several(random.between(1, 5), (nth) => ({
    name: `c${nth}`,
    proof_ms: spread(usualMs / 4, usualMs),
    load_ms: random.chance(0.5) ? 0 : spread(usualMs / 10, usualMs),
  }));
  const names = circuits.map(({ name }) => name);
  const fault = (isRepaired: boolean): Fault => {
    const from = random.pick([0, random.between(0, stormMs)]) ?? 0;
    return {
      from,
      to: isRepaired || random.chance(0.7) ? from + spread(leaseMs / 2, stormMs / 2) : NEVER,
      cause: random.chance(0.7) ? "unknown" : "machine",
      share: random.chance(0.7) ? 0 : random.next(),
      ...(random.chance(0.3) && { circuit: random.pick(names) as string }),
    };
  };
  const machines = several(fleet, (nth): MachinePlan => {
    const served = names.filter(() => nth === 0 || random.chance(0.8));
    return {
      name: `m${nth}`,
      from: random.chance(0.8) ? 0 : random.between(0, stormMs),
      to: nth === 0 || random.chance(0.8) ? NEVER : random.between(stormMs, 4 * stormMs),
      memory: nth === 0 ? LARGE : random.pick(MEMORIES),
      disk: nth === 0 || random.chance(0.7) ? LARGE : 1,
      slowness: 1 + (SLOWNESS_MAX - 1) * random.next(),
      slots: random.chance(0.8) ? 1 : 3,
      circuits: served,
      // Pools prefetch unless their operator has turned it off.
      prefetches: random.chance(0.95),
      prefetch_adapts: ofPools.chance(0.5),
      // Always use sockets in long scenarios, because hours of long polls would dominate the run time.
      sockets: leaseMs > 60_000 || ofPools.chance(0.8),
      drain_ms: ofPools.pick([0, leaseMs]),
      spot: random.chance(0.3),
      faults: several(random.chance(0.7) ? 0 : random.between(1, 2), () => fault(nth === 0)),
    };
  });
  const badShare = Math.min(random.pick([0, 0, 0.05, 0.05, 0.5]) ?? 0, 30 / size);
  const hiccupShare = random.pick([0, 0.02, 0.2]) ?? 0;
  const urgentShare = random.pick([0, 0.2]) ?? 0;
  const largeShare = random.pick(size > 2_000 ? [0, 0.1] : [0, 0.2, 0.6]);
  const tasks = several(size, (nth): TaskPlan => {
    const { name, proof_ms } = random.pick(circuits) as CircuitPlan;
    return {
      name: `t${nth}`,
      at: random.chance(0.6) ? 0 : random.between(0, stormMs),
      circuit: name,
      memory: random.chance(largeShare) ? LARGE : 1,
      disk: random.chance(largeShare / 2) ? LARGE : 1,
      proof_ms: spread(proof_ms / SPREAD_MAX, proof_ms * SPREAD_MAX),
      download_ms: random.chance(0.5) ? 0 : spread(proof_ms / 20, proof_ms),
      priority: random.chance(urgentShare) ? random.between(-100, 100) : 0,
      deadline_ms: random.chance(urgentShare / 2) ? spread(proof_ms, 4 * stormMs) : undefined,
      hiccups: random.chance(hiccupShare) ? random.between(1, 3) : 0,
      share: random.chance(0.6) ? 0 : random.next(),
      flaw: random.chance(badShare) ? random.pick(FLAWS) : undefined,
    };
  });

  const when = () => ({ at: random.between(0, stormMs), ms: spread(leaseMs / 2, stormMs / 2) });
  const incidents = several(random.between(1, 5 + fleet), (): Incident => {
    const type = random.pick(["crash", "stop", "offline", "offline", "disk-full"] as const);
    return { ...when(), type, machine: random.chance(0.4) ? 0 : random.between(0, fleet - 1) };
  });
  if (random.chance(0.2)) incidents.push({ ...when(), type: "scale-to-zero" });
  if (random.chance(0.2)) incidents.push({ ...when(), type: "pause", circuit: "c0" });
  if (random.chance(0.25)) incidents.push({ ...when(), type: "restore" });
  while (random.chance(0.4)) incidents.push({ at: when().at, ms: spread(300, 5_000), type: "new-leader" });
  const drawn = hasGraphs ? withParents(tasks, random) : tasks;
  const network = { latency_ms: ofPools.pick([0, 20, 400]), lost_share: ofPools.pick([0, 0, 0.02]) };
  return {
    seed,
    network,
    lease_ms: leaseMs,
    fault_wait_ms: 2 * stormMs,
    circuits,
    machines,
    tasks: drawn,
    incidents,
  };
}
