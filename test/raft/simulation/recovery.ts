/**
 * The final phase of a run, which checks liveness. All faults stop and all members restart. Within a time
 * limit, the group must elect a leader, commit requests, and converge on the same log and state. If
 * quiescence is enabled, it must then go idle and wake on the next request.
 */
import { isQuorum, membersOf } from "./configuration-rules.ts";
import type { Host } from "./host.ts";
import { NO_FAULTS } from "./scenario.ts";
import type { Simulation } from "./simulation.ts";
import { Violation } from "./violation.ts";

const RECOVERY_MS = 20_000;
const QUIESCE_MS = 10_000;

export function recover(simulation: Simulation): void {
  const { environment, hosts, network, operators } = simulation;
  const { checks, figures } = environment;
  operators.stop();
  network.heal();
  simulation.setFaultRates(NO_FAULTS);
  for (const host of hosts) {
    host.busyUntil = 0;
    host.flushes.slowness = 0;
    host.stall = 0;
    host.plannedCrash = undefined;
    host.flushes.failNext = false;
    host.start();
  }
  if (!isViable(simulation)) {
    figures.withoutQuorum += 1;
    return;
  }
  const decided = checks.history.length;
  const random = environment.randomFor("client during recovery");
  let settled = false;
  let over = false;
  const prod = () => {
    if (over) return;
    const leader = leaderOf(hosts);
    if (leader === undefined) wake(simulation);
    else if (!settled) {
      simulation.clients.write(leader, random);
      simulation.clients.read(leader, random);
    }
    stopRemoved(simulation);
    environment.schedule.after(100, prod);
  };
  const enough = () => checks.history.length >= decided + 3 && checks.rules.current?.type !== "joint";
  prod();
  settled = simulation.until(enough, RECOVERY_MS);
  over = settled && simulation.until(() => agreed(simulation), RECOVERY_MS);
  if (!over) {
    throw new Violation("a group without faults commits entries and converges", stateOf(simulation));
  }
  if (environment.knobs.timing.quiesceAfter !== undefined) quiesce(simulation);
}

function leaderOf(hosts: readonly Host[]): Host | undefined {
  return hosts.reduce<Host | undefined>(
    (best, host) => (host.leads && (host.status?.term ?? 0) > (best?.status?.term ?? 0) ? host : best),
    undefined,
  );
}

/** Members of the newest committed configuration. */
function membersNow({ environment, hosts }: Simulation): readonly Host[] {
  const { current } = environment.checks.rules;
  const members = current === undefined ? new Set<string>() : membersOf(current);
  return hosts.filter((host) => members.has(host.id));
}

/**
 * Stops replicas that are not members, as an operator would, and starts them again if a change that was still
 * in flight makes them members after all.
 */
function stopRemoved(simulation: Simulation): void {
  const members = membersNow(simulation);
  const { rules } = simulation.environment.checks;
  const { current } = rules;
  if (current?.type !== "stable") return;
  for (const host of members) {
    host.retired = false;
    host.start();
  }
  // Ask running replicas directly, to catch changes that they haven't written yet.
  const changing = members.some((host) => {
    const inForce = host.raft === undefined ? rules.inForce(host) : host.raft.status.configuration;
    return JSON.stringify(inForce) !== JSON.stringify(current);
  });
  if (changing) return;
  for (const host of simulation.hosts) {
    if (members.includes(host)) continue;
    host.retired = true;
    host.crash();
  }
}

/**
 * Makes quiescent replicas campaign, as a request would. An idle group without a leader never wakes on its
 * own.
 */
function wake({ hosts }: Simulation): void {
  for (const host of hosts) {
    if (host.raft !== undefined && host.raft.wakeAt === undefined) host.event((raft) => raft.campaign());
  }
}

/**
 * Whether a quorum is running, both in the committed configuration and in the one that each replica is using.
 */
function isViable({ environment, hosts }: Simulation): boolean {
  const { rules } = environment.checks;
  const alive = (id: string) => hosts.some((host) => host.id === id && host.raft !== undefined);
  const { current } = rules;
  if (current === undefined || !isQuorum(current, alive)) return false;
  return hosts.every((host) => {
    const configuration = rules.inForce(host);
    return host.raft === undefined || configuration === undefined || isQuorum(configuration, alive);
  });
}

function agreed(simulation: Simulation): boolean {
  const { checks } = simulation.environment;
  const leader = leaderOf(simulation.hosts);
  if (leader === undefined) return false;
  const { current } = checks.rules;
  if (current?.type === "joint") return false;
  return membersNow(simulation).every((host) => {
    const { raft, machine } = host;
    return (
      raft !== undefined &&
      machine.applied === checks.history.length &&
      raft.status.lastLog.index === machine.applied &&
      raft.status.commit === machine.applied
    );
  });
}

function quiesce(simulation: Simulation): void {
  const { environment, clients } = simulation;
  stopRemoved(simulation);
  const members = membersNow(simulation);
  const isQuiescent = () => members.every(({ raft }) => raft === undefined || raft.wakeAt === undefined);
  if (!simulation.until(isQuiescent, QUIESCE_MS)) {
    throw new Violation("a group without requests quiesces", stateOf(simulation));
  }
  environment.figures.quiescentGroups += 1;
  const before = clients.answered;
  const ask = () => {
    if (clients.answered > before) return;
    const leader = leaderOf(members);
    if (leader === undefined) wake(simulation);
    else clients.write(leader, environment.randomFor("client of a quiescent group"));
    environment.schedule.after(200, ask);
  };
  ask();
  if (!simulation.until(() => clients.answered > before, QUIESCE_MS)) {
    throw new Violation("a quiescent group wakes with a request", stateOf(simulation));
  }
}

function stateOf({ hosts, environment }: Simulation): string {
  const lines = hosts.map(({ id, stage, raft, machine }) => {
    if (raft === undefined) return `  ${id} does not run (${stage})`;
    const { role, term, leader, commit, lastLog, quiesced } = raft.status;
    const wakes = raft.wakeAt === undefined ? "never wakes" : "wakes";
    return `  ${id} ${role} of term ${term}, leader ${leader}, log ${lastLog.index}@${lastLog.term}, commit ${commit}, applied ${machine.applied}, ${quiesced ? "quiescent" : "awake"}, ${wakes}`;
  });
  const { history, rules } = environment.checks;
  return [`committed ${history.length}, ${JSON.stringify(rules.current)}`, ...lines].join("\n");
}
