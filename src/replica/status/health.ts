/**
 * Builds the health and status responses, which work without a leader or quorum. Users' scripts depend on the
 * names and order of the fields, so keep them stable.
 */

import type { Health, Status } from "../../api/cluster.ts";
import { type Configuration, replicaNames } from "../../config/configuration.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Unavailable } from "../../protocol/rpc.ts";
import { TABLES_WITHOUT_CHECKSUMS, VERSIONS } from "../../protocol/versions.ts";
import { RULES_VERSION } from "../../state-machine/rules.ts";
import type { Engine } from "../engine.ts";
import { describeLostEntries } from "../membership/lost-entries.ts";
import type { FaultState } from "../storage/store.ts";
import { type DamageView, damageReason } from "./damage.ts";

export interface ReplicaView extends DamageView {
  readonly configuration: Configuration;
  readonly founding_id: string | undefined;
  /** The reason why this replica isn't participating in the cluster, if any. */
  readonly declined: Unavailable | undefined;
  /** Whether the replica is staying offline after repeated failures. */
  readonly failed: boolean;
  readonly fault: FaultState;
  /** The time on the steady clock. */
  readonly now: number;
}

const STATES = {
  leader: "Leader",
  candidate: "Candidate",
  "pre-candidate": "Candidate",
  follower: "Follower",
  learner: "Follower",
} as const;

type Condition = "healthy" | "electing" | "cut-off" | "failed" | "did not wake" | "catching up" | "stuck";

/** The conditions in which a replica with a problem is only degraded, and not unhealthy. */
const DEGRADED: readonly Condition[] = ["healthy", "electing", "catching up"];

const REASONS: Readonly<Record<Exclude<Condition, "healthy">, string>> = {
  electing: "there is no leader with a quorum; waiting for an election",
  "cut-off": "a quorum of replicas cannot be reached",
  failed: "this replica failed and is about to restart: check its log for the cause",
  "did not wake":
    "this replica could not rejoin the cluster when it last woke up; reading its health or status triggers a retry, at most every 30 s",
  "catching up": "this replica is downloading a snapshot from the leader",
  stuck:
    "this replica has not applied its committed log entries for several seconds: check its log for the cause",
};

/** Classifies this replica's health, based on whether it believes that a write could commit right now. */
function conditionOf(view: ReplicaView): Condition {
  const { engine } = view;
  if (!engine) return "cut-off";
  if (engine.closed) return "failed";
  if (engine.members.lostEntries.found) return "stuck";

  if (engine.quiescence.idle) return "healthy";
  if (engine.quiescence.quiesced) return "did not wake";
  const reached = connectivityOf(view, engine);
  if (reached !== "healthy" || !engine.members.stuck) return reached;
  return engine.snapshotReceiver.active ? "catching up" : "stuck";
}

function connectivityOf(
  { configuration, now }: ReplicaView,
  engine: Engine,
): "healthy" | "electing" | "cut-off" {
  const { role, leader } = engine.raft.status;
  if (role === "leader") return engine.members.reachesMajority ? "healthy" : "electing";
  const heardAt = leader === undefined ? 0 : engine.peers.heardAt(leader);
  // Don't count the time before this replica last started, woke up or lost its leader.
  const silentMs = now - Math.max(heardAt, engine.leadership.leaderlessSince);
  if (silentMs > configuration.partition_detection_ms) return "cut-off";
  return heardAt > 0 && silentMs <= configuration.election_ms[1] + engine.adaptiveTimeout.slack_ms
    ? "healthy"
    : "electing";
}

export function partitionState(view: ReplicaView): "healthy" | "recovering" | "partitioned" {
  const condition = conditionOf(view);
  if (condition === "cut-off" || condition === "failed" || condition === "did not wake") return "partitioned";
  const { engine } = view;
  const behind = engine !== undefined && engine.appliedIndex < engine.raft.status.commit;
  return condition === "healthy" && !behind ? "healthy" : "recovering";
}

function addressOf(name: string | undefined, configuration: Configuration): string {
  if (name === undefined) return "";
  const { local_port_base } = configuration;
  const position = replicaNames(configuration).indexOf(name);
  // In a local cluster, only the initial replicas have their own ports.
  if (local_port_base === undefined || position < 0) return name;
  return `${name}:${local_port_base + position}`;
}

export function reasonOf(view: ReplicaView): string | undefined {
  if (view.declined !== undefined) return view.declined.detail;
  const refusal = view.engine?.agreement.refusal;
  if (refusal !== undefined) return refusal.detail;
  if (view.engine?.members.lostEntries.found === true) return describeLostEntries(view.name);
  const condition = conditionOf(view);
  if (condition === "healthy") return damageReason(view);
  return view.fault.isolated ? "isolated from its peers by fault injection" : REASONS[condition];
}

export function healthOf(view: ReplicaView): Health {
  const { name, configuration, engine } = view;
  const status = engine?.raft.status;
  const leader = engine?.leadership.leader === undefined ? undefined : nameOf(engine.leadership.leader);
  const counts = engine?.stateMachine.counts;
  const condition = engine?.agreement.refusal === undefined ? conditionOf(view) : "cut-off";
  const reason = reasonOf(view);
  return {
    status: reason === undefined ? "healthy" : DEGRADED.includes(condition) ? "degraded" : "unhealthy",
    coordinator_id: name,
    raft: {
      state: engine ? STATES[engine.role] : "Follower",
      is_leader: engine?.role === "leader",
      leader_address: addressOf(leader, configuration),
      leader_id: leader ?? "",
      node_id: name,
      term: status?.term ?? 0,
      role: engine?.role ?? "blank",
      commit_index: status?.commit ?? 0,
      applied_index: engine?.appliedIndex ?? 0,
      last_log_index: view.store?.log.lastIndex ?? 0,
      configuration: status?.configuration?.type ?? "none",
      ...(status?.role === "leader" && status.successor !== undefined
        ? { transferring_to: nameOf(status.successor) }
        : {}),
      partition_state: partitionState(view),
      asleep: engine?.quiescence.idle === true,
      founding_id: view.founding_id,
      rules: engine?.allowedRules ?? RULES_VERSION,
    },
    workers: counts?.workers ?? { total: 0, active: 0, suspect: 0, dead: 0 },
    capacity: counts?.capacity ?? { total: 0, used: 0, available: 0 },
    scheduler: {
      tasks_assigned: Object.values(counts?.tasks_assigned ?? {}).reduce(
        (sum, count) => sum + count,
        counts?.tasks_assigned_before ?? 0,
      ),
      assignments_failed: counts?.assignments_failed ?? 0,
      poll_cycles: engine?.leadership.pulls ?? 0,
    },
    ...(reason === undefined ? {} : { reason }),
  };
}

export function statusOf(view: ReplicaView): Status {
  const { name, configuration, engine, store, now } = view;
  const { deployment } = configuration;
  const status = engine?.raft.status;
  const leader = engine?.leadership.leader;
  const { firstIndex = 1, lastIndex = 0 } = store?.log ?? {};
  const heard = leader === undefined || !engine ? 0 : engine.peers.heardAt(leader);
  return {
    node_id: name,
    is_leader: engine?.role === "leader",
    current_leader: leader === undefined ? null : nameOf(leader),
    current_term: status?.term ?? 0,
    event_count: engine?.stateMachine.eventCount ?? 0,
    role: engine?.role ?? "blank",
    configuration: status?.configuration?.type ?? "none",
    commit_index: status?.commit ?? 0,
    applied_index: engine?.appliedIndex ?? 0,
    first_log_index: firstIndex,
    last_log_index: lastIndex,
    checkpoint_index: store?.checkpointIndex ?? 0,
    log_size: lastIndex - firstIndex + 1,
    voted_for: status?.vote === undefined ? null : nameOf(status.vote),
    database_bytes: store?.databaseBytes ?? 0,
    versions: {
      tables: store?.schemaVersion ?? TABLES_WITHOUT_CHECKSUMS,
      log: VERSIONS.log.newest,
      messages: VERSIONS.messages.newest,
      rules: engine?.stateMachine.rules ?? 1,
    },
    last_heartbeat_ms_ago: engine?.role === "leader" ? 0 : heard > 0 ? now - heard : null,
    partition_state: partitionState(view),
    asleep: engine?.quiescence.idle === true,
    ...(deployment === undefined ? {} : { deployment }),
  };
}
