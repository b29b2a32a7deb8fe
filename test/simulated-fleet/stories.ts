/**
 * Builds simple scenarios, either from a scripted `Story` or at random. By default, there is one circuit,
 * each machine has one slot, and tasks wait a day for a broken machine to be repaired.
 */
import { Random } from "../raft/simulation/random.ts";
import type { Cause, Fault, Incident, MachinePlan, Scenario, TaskPlan } from "./scenario.ts";

export const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const NEVER = Number.POSITIVE_INFINITY;
/** Makes a task too large for a machine with `memory: 1`. */
export const LARGE = { memory: 2 };

type Task = Partial<TaskPlan> & Pick<TaskPlan, "proof_ms">;

export interface Story {
  readonly machines: readonly Partial<MachinePlan>[];
  readonly tasks: readonly Task[];
  readonly incidents?: readonly Incident[];
  readonly until?: number;
  readonly lease_ms?: number;
}

export function many<Item extends object>(length: number, make: Item | ((nth: number) => Item)): Item[] {
  return Array.from({ length }, (_, nth) => (typeof make === "function" ? make(nth) : make));
}

export function fault(
  from: number,
  to: number,
  cause: Cause = "unknown",
  share = 0.001,
): { faults: Fault[] } {
  return { faults: [{ from, to, cause, share }] };
}

/**
 * Expands a story into a full scenario. Leases default to an hour, because frequent heartbeats would dominate
 * the run time.
 */
export function scenarioFrom(
  { machines, tasks, incidents = [], until, lease_ms = HOUR }: Story,
  prefetches = false,
): Scenario {
  const proofMs = Math.max(...tasks.map((task) => task.proof_ms));
  const machine = {
    from: 0,
    to: NEVER,
    ...LARGE,
    disk: 1,
    slowness: 1,
    slots: 1,
    circuits: ["c"],
    prefetches,
    prefetch_adapts: false,
    sockets: true,
    drain_ms: 0,
    spot: false,
    faults: [],
  };
  const task = {
    at: 0,
    circuit: "c",
    memory: 1,
    disk: 1,
    download_ms: 0,
    priority: 0,
    deadline_ms: undefined,
    hiccups: 0,
    share: 0.01,
    flaw: undefined,
  };
  const names = new Set(tasks.map(({ circuit = "c" }) => circuit));
  return {
    seed: 1,
    network: { latency_ms: 0, lost_share: 0 },
    lease_ms,
    fault_wait_ms: 24 * HOUR,
    circuits: Array.from(names, (name) => ({ name, proof_ms: proofMs, load_ms: 0 })),
    machines: machines.map((own, nth) => ({ ...machine, name: `m${nth}`, ...own })),
    tasks: tasks.map((own, nth) => ({ ...task, name: `t${nth}`, ...own })),
    incidents,
    ...(until !== undefined && { until }),
  };
}

/**
 * Generates a random scenario without crashes or cluster incidents. The first machine is large, starts within
 * `fault_wait_ms`, and never leaves.
 */
export function plainScenarioOf(seed: number): Scenario {
  const random = new Random(seed);
  const pick = <Item>(...items: Item[]): Item => random.pick(items) as Item;
  const [ms, count, size] = [pick(SECOND, MINUTE, HOUR), pick(1, 2, 3, 8, 20), pick(3, 20, 150)];
  const spread = (pick(0, 0, 1, 20) * ms * size) / count;
  const [bad, hiccups] = [pick(0, 0, 0.05, 0.5), pick(0, 0.02, 0.2)];
  const span = Math.min(20 * HOUR, spread + (ms * size) / count);
  const faultOf = (): Fault => {
    const from = pick(0, random.next() * span);
    const to = Math.min(20 * HOUR, from + random.next() * span);
    return { from, to, cause: pick<Cause>("unknown", "machine"), share: pick(0.001, 0.001, random.next()) };
  };
  const machines = many(count, (nth) => ({
    from: pick(0, 0, random.next() * span),
    ...(nth > 0 && {
      memory: random.chance(0.3) ? 1 : 2,
      to: pick(NEVER, NEVER, span * (1 + random.next())),
    }),
    faults: many(pick(0, 0, 1, 2), faultOf),
  }));
  const tasks = many(size, () => ({
    at: random.next() * spread,
    proof_ms: ms * (0.2 + 1.6 * random.next()),
    priority: pick(0, 0, 0, 5),
    share: pick(0.01, random.next()),
    hiccups: Math.floor(Math.log(1 - random.next()) / Math.log(hiccups)),
    ...(random.chance(0.1) && LARGE),
    ...(random.chance(bad) && { flaw: pick<Cause>("unknown", "machine", "memory") }),
  }));
  return scenarioFrom({ machines, tasks });
}
