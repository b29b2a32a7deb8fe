/** Lists the findings that a replica can report from its own state. Their titles are the cluster's `warnings`. */
import { CLUSTER, type Finding, type FindingCode, notice, urgent } from "../../api/findings/finding.ts";
import type { ClusterView } from "../../api/members.ts";
import { NOT_FINALIZED } from "../../api/notices.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import { votersOf } from "../../raft/index.ts";
import { RULES_VERSION } from "../../state-machine/rules.ts";
import type { LogClock } from "../consensus/log-clock.ts";
import type { Engine } from "../engine.ts";
import { describeLostEntries } from "../membership/lost-entries.ts";
import { capacityWarnings, fileWarnings } from "./files.ts";
import { finishedQueueWarning } from "./finished-queue.ts";
import type { ReplicaView } from "./health.ts";
import { operationWarning } from "./operations.ts";

export type MemberView = ClusterView["members"][number];

/**
 * We warn only if log time is at least this far ahead, because a smaller skew corrects itself within seconds.
 */
const LOG_AHEAD_MS_MIN = 5_000;

export function idOfView({ node_id, incarnation }: MemberView): string {
  return `${node_id}.${incarnation}`;
}

export function replicaFindings(
  { name, configuration }: ReplicaView,
  engine: Engine,
  views: readonly MemberView[],
): readonly Finding[] {
  const { stateMachine, logClock } = engine;
  const operations = operationWarning(stateMachine.operationSpace, () =>
    stateMachine.operationSpaceAt(logClock.estimate()),
  );
  const ifAny = (code: FindingCode, title: string | undefined): readonly Finding[] =>
    title === undefined ? [] : [urgent(code, CLUSTER, title)];
  const isFinalized = engine.allowedRules >= RULES_VERSION;
  return [
    ...voterFindings(engine),
    ...memberFindings(views, configuration.partition_detection_ms),
    ...stallsOf(views, engine, configuration.partition_detection_ms),
    ...(engine.raft.status.role === "leader" ? clockFindings(logClock) : []),
    ...differencesOf(name, engine),
    ...(configuration.typos ?? []).map((title) => urgent("setting-unknown", name, title)),
    ...fileWarnings(stateMachine.files.usage),
    ...capacityWarnings(stateMachine.files.usage, configuration),
    ...ifAny(operations?.isFull ? "operation-store-full" : "operation-store-low", operations?.text),
    ...ifAny("import-unfinished", stateMachine.unfinishedImport),
    ...ifAny("finished-queue-stalled", finishedQueueWarning(engine, configuration)),
    ...(isFinalized ? [] : [notice("not-finalized", CLUSTER, NOT_FINALIZED)]),
  ];
}

function seconds(ms: number): string {
  return `${ms / 1_000} s`;
}

function voterFindings({ members: { configuration } }: Engine): readonly Finding[] {
  if (configuration.type === "joint") {
    const title =
      "a membership change is in progress, so writes need a quorum of both the old and the new voters";
    return [urgent("membership-changing", CLUSTER, title)];
  }
  const voters = votersOf(configuration).length;
  if (voters === 1)
    return [
      notice("one-voter", CLUSTER, "the cluster has only one voter, so it cannot tolerate any failure"),
    ];
  const title = `${voters} voters tolerate no more failures than ${voters - 1}, but need a larger quorum: use an odd number`;
  return voters % 2 === 0 ? [urgent("even-voters", CLUSTER, title)] : [];
}

function memberFindings(views: readonly MemberView[], silentMs: number): readonly Finding[] {
  const findings: Finding[] = [];
  for (const member of views) {
    const { node_id, reachable, role, incarnation } = member;
    const other = views.some((one) => one !== member && one.node_id === node_id);
    // Don't warn about an unresponsive replica that is already being replaced.
    if (reachable === false && (!other || role === "learner")) {
      const title = `${node_id} has not responded for more than ${seconds(silentMs)}`;
      findings.push(urgent("replica-silent", node_id, title));
    }
    if (other && role === "learner") {
      const title = `${node_id} is being replaced: promoting incarnation ${incarnation} removes the old one`;
      findings.push(urgent("replica-replacing", node_id, title));
    }
  }
  return findings;
}

function clockFindings({ wrong, log_ahead_ms }: LogClock): readonly Finding[] {
  const rounded = (ms: number): string => `${Math.round(Math.abs(ms) / 1_000)} s`;
  const findings = Array.from(wrong, ([id, ms]) => {
    const title = `the clock of ${nameOf(id)} is ${rounded(ms)} ${ms > 0 ? "ahead of" : "behind"} the cluster's time: correct it before a second clock drifts`;
    return urgent("clock-wrong", nameOf(id), title);
  });
  if (log_ahead_ms < LOG_AHEAD_MS_MIN) return findings;
  const title = `the log's time is ${rounded(log_ahead_ms)} ahead of the clocks. For the next ${rounded(2 * log_ahead_ms)}, deadlines before that time expire immediately, and delays and leases take twice as long; see "A wrong clock" in docs/troubleshooting.md`;
  return [...findings, urgent("log-time-ahead", CLUSTER, title)];
}

/** Reports members that are reachable but aren't storing entries. */
function stallsOf(
  views: readonly MemberView[],
  { members, raft }: Engine,
  stalledMs: number,
): readonly Finding[] {
  const { status } = raft;
  return views.flatMap((view) => {
    const stalled = (title: string): Finding => urgent("replica-stalled", view.node_id, title);
    if (members.hasLostEntries(idOfView(view))) return stalled(describeLostEntries(view.node_id));
    if (view.reachable === false || !members.stalls(idOfView(view))) return [];
    const progress = status.role === "leader" ? status.progress.get(idOfView(view)) : undefined;
    const cause =
      progress?.type === "snapshot" ? "it is downloading a snapshot" : "check its log for the cause";
    return stalled(
      `${view.node_id} is responding, but has stored nothing for more than ${seconds(stalledMs)} (it has ${view.match_index} of ${status.lastLog.index} log entries); ${cause}`,
    );
  });
}

/** Reports members whose state has diverged. */
function differencesOf(own: string, { members, agreement }: Engine): readonly Finding[] {
  if (agreement.refusal !== undefined) return [urgent("state-differs", own, agreement.refusal.detail)];
  const verdict = members.states.verdict(members.configuration);
  if (verdict.type !== "others" && verdict.type !== "undecided") return [];
  const what =
    verdict.type === "others"
      ? "differs from the majority's, so it won't serve requests until it has copied another replica's state"
      : "differs from the leader's, and no majority agrees: see docs/troubleshooting.md";
  return verdict.members
    .map(nameOf)
    .map((name) => urgent("state-differs", name, `the state of ${name} ${what}`));
}
