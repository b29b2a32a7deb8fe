/**
 * Runs a scenario in virtual time: submits its tasks, injects its incidents, and waits for all tasks to
 * finish.
 */

import { PAUSE_MAX_MS } from "../../src/state-machine/apply/worker-pauses.ts";
import { RULES_VERSION, type TaskRecord } from "../../src/state-machine/index.ts";
import { AUTOMATIC_RULES } from "../../src/state-machine/rules.ts";
import { Random } from "../raft/simulation/random.ts";
import { putCircuit, taskOf } from "../state-machine/machine.ts";
import { Checks, type OutcomeCounts, type Violation } from "./checks.ts";
import { Cluster } from "./cluster.ts";
import { GraphChecks } from "./graphs.ts";
import { Machine, type World } from "./machine.ts";
import { type Incident, type Scenario, SLOWNESS_MAX, SPREAD_MAX, type TaskPlan } from "./scenario.ts";
import { flushMicrotasks, START, VirtualClock } from "./virtual-clock.ts";

export interface Result {
  readonly violations: readonly Violation[];
  readonly ends: OutcomeCounts;
  readonly tasks: readonly (readonly [plan: TaskPlan, record: TaskRecord])[];
  readonly commands: number;
  readonly virtual_ms: number;
  readonly useful_ms: number;
}

const HEARTBEATS_PER_LEASE = 3;

export interface Options {
  readonly rules?: number;
  /** Whether a second replica checks each outcome, which takes several times as long. */
  readonly followed?: boolean;
  /** Called for each incident, each command and each line that a pool logs. */
  readonly transcript?: (line: string) => void;
}

/**
 * Simulates a scenario. A process can run only one simulation at a time, because it replaces the global
 * clocks.
 */
export function simulate(scenario: Scenario, options: Options = {}): Promise<Result> {
  const agenda = new VirtualClock();
  return agenda.drive(new Random(scenario.seed), () => run(scenario, agenda, options));
}

async function run(
  scenario: Scenario,
  agenda: VirtualClock,
  { rules = RULES_VERSION, followed = false, transcript }: Options,
): Promise<Result> {
  const { lease_ms, circuits, tasks, incidents, commands_max = Number.POSITIVE_INFINITY } = scenario;
  const upgrade = incidents.find((incident) => incident.type === "upgrade");
  const cluster = new Cluster(agenda, lease_ms, upgrade?.from ?? rules, followed);
  const checks = new Checks(scenario, agenda, cluster);
  const plans = new Map<string, TaskPlan>();
  const graphs = new GraphChecks(cluster, checks.violations);
  const named = new Map(tasks.map((task) => [task.name, task]));
  const hiccups = new Map(tasks.map((task) => [task, task.hiccups]));
  const log: World["log"] = (source, event, fields) =>
    transcript?.(`${((agenda.now - START) / 1_000).toFixed(3)} ${source} ${event} ${JSON.stringify(fields)}`);
  cluster.observe = (command) => {
    log("cluster", "applies", command);
    return checks.observe(command);
  };
  const world: World = {
    log,
    scenario,
    agenda,
    cluster,
    witness: checks,
    planOf: (taskId) => plans.get(taskId) as TaskPlan,
    hiccups(task) {
      const left = hiccups.get(task) ?? 0;
      hiccups.set(task, left - 1);
      return left > 0;
    },
    kill(machine) {
      machine.stop(false);
      plan(lease_ms / 2, () => machine.start());
    },
  };
  const machines = scenario.machines.map((machine) => new Machine(world, machine));
  checks.machines = machines;
  /** Maps each task's name to its current ID. */
  const ids = new Map<string, string>();
  /** The number of submissions and incidents that haven't happened yet. */
  let planned = 0;
  let restoring = false;

  function plan(ms: number, action: () => void): void {
    planned++;
    agenda.after(ms, () => {
      planned--;
      action();
    });
  }

  /** Runs an action once the cluster is available, like a client that keeps retrying. */
  function whenUp(action: () => void): void {
    if (cluster.isUp && !restoring) action();
    else plan(lease_ms / HEARTBEATS_PER_LEASE, () => whenUp(action));
  }

  function submit(task: TaskPlan): void {
    if (cluster.state.task(ids.get(task.name) ?? "") !== undefined) return;
    const { parents = [] } = task;
    for (const name of parents) submit(named.get(name) as TaskPlan);
    const after = Object.fromEntries(parents.map((name, nth) => [`p${nth}`, ids.get(name) ?? ""]));
    const taskId = `${task.name}-${cluster.founding}`;
    const { circuit, priority, deadline_ms, name: contentHash } = task;
    plans.set(taskId, task);
    ids.set(task.name, taskId);
    cluster.apply({
      type: "submit-task",
      task: taskOf({
        task_id: taskId,
        circuit,
        content_hash: contentHash,
        priority,
        ...(deadline_ms !== undefined && { deadline: agenda.now + deadline_ms }),
        registered: true,
        ...(parents.length > 0 && { after }),
      }),
    });
  }

  function setPaused(name: string, paused: boolean): void {
    cluster.apply({ type: "pause-circuit", name, registered: true, paused });
    if (paused) checks.paused.set(name, agenda.now);
    else checks.paused.delete(name);
  }

  function strike(machine: Machine, { type, ms }: Incident): void {
    if (type === "offline") {
      machine.cut();
      plan(ms, () => machine.mend());
    } else if (type === "disk-full") {
      machine.disk.fill();
      plan(ms, () => machine.disk.free());
    } else {
      machine.stop(type !== "crash");
      plan(ms, () => machine.start());
    }
  }

  /**
   * Takes a backup now, and restores it after `ms`. Pools keep running while the cluster is empty, and
   * clients resubmit any tasks that are missing from the backup.
   */
  function restore(ms: number): void {
    const backup = cluster.export();
    const forget = checks.backUp();
    for (const machine of machines) checks.vanished(machine);
    plan(ms, () =>
      whenUp(() => {
        restoring = true;
        cluster.foundAnew();
        plan(lease_ms, () => {
          cluster.import(backup);
          forget();
          restoring = false;
          for (const { name } of circuits) setPaused(name, checks.paused.has(name));
          const lost = tasks.filter(({ name }) => ids.has(name) && !cluster.state.task(ids.get(name) ?? ""));
          for (const task of lost) submit(task);
        });
      }),
    );
  }

  function happen(incident: Incident): void {
    const { ms } = incident;
    log("world", "incident", incident);
    if (incident.type === "new-leader") cluster.changeLeader(ms);
    else if (incident.type === "upgrade") {
      cluster.rules = rules;
      cluster.apply(
        rules > AUTOMATIC_RULES ? { type: "adopt-rules" } : { type: "advance-tasks", limit: 200 },
      );
    } else if (incident.type === "restore") restore(ms);
    else if (incident.type === "pause") {
      whenUp(() => {
        setPaused(incident.circuit, true);
        plan(ms, () => whenUp(() => setPaused(incident.circuit, false)));
      });
    } else {
      const struck =
        "machine" in incident ? machines.slice(incident.machine, incident.machine + 1) : machines;
      for (const machine of struck) strike(machine, incident);
    }
  }

  function watch(): void {
    for (const machine of machines) if (machine.isCut) checks.vanished(machine);
    // A real leader also ticks on every Raft heartbeat.
    cluster.wake();
    if (cluster.isUp && !restoring) {
      checks.watch();
      graphs.watch();
    }
    agenda.after(lease_ms / HEARTBEATS_PER_LEASE, watch);
  }

  for (const { name, proof_ms, load_ms } of circuits) {
    const { circuit, ...command } = putCircuit(name);
    // The circuit's time limit covers one proof. It deliberately leaves no allowance for waiting for a slot.
    const maxRuntimeMs = Math.ceil(load_ms + proof_ms * (1 + SPREAD_MAX * SLOWNESS_MAX)) + 2 * lease_ms;
    const isCutOff = incidents.some(({ type }) => type === "offline" || type === "restore");
    cluster.apply({
      ...command,
      circuit: { ...circuit, ...(!isCutOff && { max_runtime_ms: maxRuntimeMs }) },
    });
  }
  for (const task of tasks) plan(task.at, () => whenUp(() => submit(task)));
  for (const incident of incidents) plan(incident.at, () => happen(incident));
  for (const machine of machines) {
    const { from, to } = machine.plan;
    agenda.after(from, () => machine.start());
    if (Number.isFinite(to)) agenda.after(to, () => machine.stop(true));
  }
  watch();

  const end = START + (scenario.until ?? horizonOf(scenario));
  const isOver = () =>
    planned === 0 && cluster.state.counts.backlog.tasks === 0 && !machines.some(({ isBusy }) => isBusy);
  try {
    while (!isOver() && agenda.now < end && cluster.index <= commands_max) {
      agenda.step();
      await flushMicrotasks();
    }
  } finally {
    for (const machine of machines) machine.stop(false);
    await flushMicrotasks();
  }
  const ended = tasks.flatMap((task) => {
    const record = cluster.state.task(ids.get(task.name) ?? "");
    return record === undefined ? [] : [[task, record] as const];
  });
  const ends = checks.conclude(ended);
  const commands = cluster.index;
  graphs.conclude();
  const { violations, useful_ms } = checks;
  return { violations, ends, tasks: ended, commands, virtual_ms: agenda.now - START, useful_ms };
}

/**
 * Returns the run's time limit: enough for one slow machine to prove everything, and then for the unprovable
 * tasks to fail.
 */
function horizonOf({ tasks, circuits, fault_wait_ms }: Scenario): number {
  const loadMs = Math.max(...circuits.map((circuit) => circuit.load_ms));
  const workMs = tasks.reduce(
    (sum, task) => sum + SLOWNESS_MAX * task.proof_ms + task.download_ms + loadMs,
    0,
  );
  // Allow 30 rounds of retries for the unprovable tasks. Such a task can take up to twenty retry intervals to
  // fail permanently, and a machine retries only one repeatedly failing task per minute.
  const flawed = tasks.filter(({ flaw }) => flaw !== undefined);
  const roundMs = flawed.reduce((sum, task) => sum + PAUSE_MAX_MS + SLOWNESS_MAX * task.proof_ms, 0);
  const lastMs = tasks.reduce((last, task) => Math.max(last, task.at), 0);
  return lastMs + 2 * workMs + 10 * fault_wait_ms + 30 * roundMs;
}
