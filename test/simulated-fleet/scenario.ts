/** What one seed draws: circuits, unequal machines, tasks, and the incidents of a stormy time after which the first machine works. */
import { Random } from "../raft/simulation/random.ts";

/** The last rules that schedule differently from today's. */
export const OLDER_SCHEDULING_RULES = 12;

export interface CircuitPlan {
  readonly name: string;
  readonly proof_ms: number;
  readonly load_ms: number;
}

/** How a try fails. `unknown` is exit code 1, which says nothing about the cause. */
export type Cause = "unknown" | "machine" | "transient" | "memory" | "disk";

export interface TaskPlan {
  /** Its content. A task that is submitted again after a restore gets a new id. */
  readonly name: string;
  readonly at: number;
  readonly circuit: string;
  readonly memory: number;
  readonly proof_ms: number;
  readonly download_ms: number;
  readonly disk: number;
  readonly priority: number;
  readonly deadline_ms: number | undefined;
  /** So many tries that would succeed lose their connection. */
  readonly hiccups: number;
  /** A try that fails because of the task gets so far. */
  readonly share: number;
  /** The task fails everywhere in this way. `dead-host`: its input can never be downloaded. `kills`: it crashes its machine. */
  readonly flaw: Cause | "dead-host" | "kills" | undefined;
  /** Names of earlier tasks whose results it needs. Its client submits those with it, if they are not there yet. */
  readonly parents?: readonly string[];
}

/** The proofs that begin in this period fail after a `share` of their time. */
export interface Fault {
  readonly from: number;
  readonly to: number;
  readonly cause: Cause;
  readonly share: number;
  /** Only the prover of this circuit is broken; absent: all. */
  readonly circuit?: string;
}

export interface MachinePlan {
  readonly name: string;
  /** When it is started, and when it is stopped for good. */
  readonly from: number;
  readonly to: number;
  readonly memory: number;
  readonly disk: number;
  /** Its proofs take so many times as long as usual. */
  readonly slowness: number;
  readonly slots: number;
  readonly circuits: readonly string[];
  /** It reports phases, and prefetches. */
  readonly phases: boolean;
  /** It prefetches more tasks while its proofs are short. */
  readonly prefetch_adapts: boolean;
  /** Its proxy passes WebSockets on. Otherwise its pool waits in long polls. */
  readonly sockets: boolean;
  /** How long its pool waits for running proofs when it is stopped. */
  readonly drain_ms: number;
  /** It has a new worker id after each restart. */
  readonly spot: boolean;
  readonly faults: readonly Fault[];
}

export type Incident = { readonly at: number; readonly ms: number } & (
  | { readonly type: "crash" | "stop" | "offline" | "disk-full"; readonly machine: number }
  | { readonly type: "pause"; readonly circuit: string }
  | { readonly type: "scale-to-zero" | "new-leader" | "restore" }
  /** The cluster runs the rules of an earlier release until then. */
  | { readonly type: "upgrade"; readonly from: number }
);

export interface NetworkPlan {
  /** The longest time that a message takes. Most take far less. */
  readonly latency_ms: number;
  /** The share of answers that never arrive. */
  readonly lost_share: number;
}

export interface Scenario {
  /** Decides the jitter of the pools' backoffs, and the fate of each message. */
  readonly seed: number;
  readonly network: NetworkPlan;
  readonly lease_ms: number;
  readonly fault_wait_ms: number;
  readonly circuits: readonly CircuitPlan[];
  readonly machines: readonly MachinePlan[];
  readonly tasks: readonly TaskPlan[];
  readonly incidents: readonly Incident[];
  /** The run ends then, and tasks that cannot be proved may still be open; absent: all tasks must end. */
  readonly until?: number;
  /** The run ends when it has written more log entries. */
  readonly commands_max?: number;
}

export const SLOWNESS_MAX = 2;
/** No proof takes longer than this multiple of its circuit's usual time. */
export const SPREAD_MAX = 1.5;
const MEMORIES = [1, 1, 1, 2, 4] as const;
const LARGE = 4;
const FLAWS = ["unknown", "unknown", "machine", "memory", "dead-host", "kills"] as const;
const NEVER = Number.POSITIVE_INFINITY;

/** Chains, trees and diamonds: parents are among the few tasks before. */
function withParents(tasks: readonly TaskPlan[], random: Random): readonly TaskPlan[] {
  return tasks.map((task, nth) => {
    if (nth === 0 || random.chance(0.5)) return task;
    const parent = () => `t${random.between(Math.max(0, nth - 6), nth - 1)}`;
    return { ...task, parents: Array.from({ length: random.between(1, 3) }, parent) };
  });
}

/** The same scenario in a cluster that has the previous release's rules, and is finalised during the run. */
export function withFinalising(scenario: Scenario): Scenario {
  const { seed, incidents, fault_wait_ms } = scenario;
  const random = new Random(seed ^ 0x5a5a5a5a);
  // Most tasks are proved early, and last rounds begin after the wait.
  const at = Math.round(
    random.chance(0.25) ? fault_wait_ms * (1 + random.next()) : (fault_wait_ms / 2) * random.next() ** 2,
  );
  return {
    ...scenario,
    incidents: [...incidents, { type: "upgrade", from: OLDER_SCHEDULING_RULES, at, ms: 0 }],
  };
}

export function scenarioOf(seed: number, has_graphs = seed % 3 === 0): Scenario {
  const random = new Random(seed);
  const ofPools = new Random(~seed);
  const spread = (low: number, high: number): number => Math.round(low * (high / low) ** random.next());
  const several = <Item>(length: number, make: (nth: number) => Item): Item[] =>
    Array.from({ length }, (_, nth) => make(nth));

  // Large backlogs and fleets are rare, because they take most of the time.
  const size = seed % 1_000 === 0 ? 10_000 : spread(3, seed % 50 === 0 ? 1_000 : 60);
  const fleet = Math.max(spread(1, random.chance(0.1) ? 50 : 6), Math.ceil(size / 400));
  // A fleet that fails writes entries every minute, so only small ones get proofs of hours.
  const usual_ms = spread(2_000, (3 * 3_600_000) / Math.max(fleet, size / 20) ** 2 + 20_000);
  // Heartbeats of hours at the default period would be most of the work.
  const lease_ms = Math.max(30_000, Math.round(usual_ms / 4));
  const storm_ms = Math.max(20 * lease_ms, 8 * usual_ms);

  const circuits = several(random.between(1, 5), (nth) => ({
    name: `c${nth}`,
    proof_ms: spread(usual_ms / 4, usual_ms),
    load_ms: random.chance(0.5) ? 0 : spread(usual_ms / 10, usual_ms),
  }));
  const names = circuits.map(({ name }) => name);
  const fault = (is_repaired: boolean): Fault => {
    const from = random.pick([0, random.between(0, storm_ms)]) ?? 0;
    return {
      from,
      to: is_repaired || random.chance(0.7) ? from + spread(lease_ms / 2, storm_ms / 2) : NEVER,
      cause: random.chance(0.7) ? "unknown" : "machine",
      share: random.chance(0.7) ? 0 : random.next(),
      ...(random.chance(0.3) && { circuit: random.pick(names) as string }),
    };
  };
  const machines = several(fleet, (nth): MachinePlan => {
    const served = names.filter(() => nth === 0 || random.chance(0.8));
    return {
      name: `m${nth}`,
      from: random.chance(0.8) ? 0 : random.between(0, storm_ms),
      to: nth === 0 || random.chance(0.8) ? NEVER : random.between(storm_ms, 4 * storm_ms),
      memory: nth === 0 ? LARGE : random.pick(MEMORIES),
      disk: nth === 0 || random.chance(0.7) ? LARGE : 1,
      slowness: 1 + (SLOWNESS_MAX - 1) * random.next(),
      slots: random.chance(0.8) ? 1 : 3,
      circuits: served,
      phases: random.chance(0.7),
      prefetch_adapts: ofPools.chance(0.5),
      // Long polls of hours would be most of the work.
      sockets: lease_ms > 60_000 || ofPools.chance(0.8),
      drain_ms: ofPools.pick([0, lease_ms]),
      spot: random.chance(0.3),
      faults: several(random.chance(0.7) ? 0 : random.between(1, 2), () => fault(nth === 0)),
    };
  });
  const bad_share = Math.min(random.pick([0, 0, 0.05, 0.05, 0.5]) ?? 0, 30 / size);
  const hiccup_share = random.pick([0, 0.02, 0.2]) ?? 0;
  const urgent_share = random.pick([0, 0.2]) ?? 0;
  const large_share = random.pick(size > 2_000 ? [0, 0.1] : [0, 0.2, 0.6]);
  const tasks = several(size, (nth): TaskPlan => {
    const { name, proof_ms } = random.pick(circuits) as CircuitPlan;
    return {
      name: `t${nth}`,
      at: random.chance(0.6) ? 0 : random.between(0, storm_ms),
      circuit: name,
      memory: random.chance(large_share) ? LARGE : 1,
      disk: random.chance(large_share / 2) ? LARGE : 1,
      proof_ms: spread(proof_ms / SPREAD_MAX, proof_ms * SPREAD_MAX),
      download_ms: random.chance(0.5) ? 0 : spread(proof_ms / 20, proof_ms),
      priority: random.chance(urgent_share) ? random.between(-100, 100) : 0,
      deadline_ms: random.chance(urgent_share / 2) ? spread(proof_ms, 4 * storm_ms) : undefined,
      hiccups: random.chance(hiccup_share) ? random.between(1, 3) : 0,
      share: random.chance(0.6) ? 0 : random.next(),
      flaw: random.chance(bad_share) ? random.pick(FLAWS) : undefined,
    };
  });

  const when = () => ({ at: random.between(0, storm_ms), ms: spread(lease_ms / 2, storm_ms / 2) });
  const incidents = several(random.between(1, 5 + fleet), (): Incident => {
    const type = random.pick(["crash", "stop", "offline", "offline", "disk-full"] as const);
    return { ...when(), type, machine: random.chance(0.4) ? 0 : random.between(0, fleet - 1) };
  });
  if (random.chance(0.2)) incidents.push({ ...when(), type: "scale-to-zero" });
  if (random.chance(0.2)) incidents.push({ ...when(), type: "pause", circuit: "c0" });
  if (random.chance(0.25)) incidents.push({ ...when(), type: "restore" });
  while (random.chance(0.4)) incidents.push({ at: when().at, ms: spread(300, 5_000), type: "new-leader" });
  const drawn = has_graphs ? withParents(tasks, random) : tasks;
  const network = { latency_ms: ofPools.pick([0, 20, 400]), lost_share: ofPools.pick([0, 0, 0.02]) };
  return {
    seed,
    network,
    lease_ms,
    fault_wait_ms: 2 * storm_ms,
    circuits,
    machines,
    tasks: drawn,
    incidents,
  };
}
