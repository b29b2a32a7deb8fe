/**
 * Builds one replica's view of the cluster: its members and their progress, its failure tolerance, and
 * warnings for operators.
 */

import { type Finding, titlesOf } from "../../api/findings/finding.ts";
import type { ClusterView } from "../../api/members.ts";
import { replicaNames } from "../../config/configuration.ts";
import { incarnationOf, nameOf } from "../../protocol/replica-id.ts";
import type { Leadership } from "../../protocol/rpc.ts";
import { isVoter, majorityOf, type Progress, votersOf } from "../../raft/index.ts";
import type { Engine } from "../engine.ts";
import { idOfView, type MemberView, replicaFindings } from "./findings.ts";
import { partitionState, type ReplicaView } from "./health.ts";
import { refusalsOf } from "./refusals.ts";
import { tokenPositionOf } from "./tokens.ts";

export function clusterOf(view: ReplicaView): ClusterView {
  const { name, configuration, engine, declined } = view;
  const { cluster_id } = configuration;
  if (!engine) return { node_id: name, cluster_id, members: [], warnings: [declined?.detail ?? "stopped"] };
  return clusterAndFindingsOf(view, engine).cluster;
}

export function clusterAndFindingsOf(
  view: ReplicaView,
  engine: Engine,
): { readonly cluster: ClusterView; readonly findings: readonly Finding[] } {
  const { name, configuration } = view;
  const { status } = engine.raft;
  const { members } = engine;
  const { leader } = engine.leadership;
  const now = members.configuration;
  const groups = now.type === "joint" ? [now.from.voters, now.to.voters] : [now.voters];
  const views = members.ids.map((id) => memberView(view, engine, id));
  const voters = votersOf(now);
  const reached = (ids: readonly string[]): number =>
    ids.filter(
      (id) =>
        !members.stalls(id) &&
        !members.hasLostEntries(id) &&
        views.some((view) => idOfView(view) === id && view.reachable === true),
    ).length;
  const leads = status.role === "leader";
  const refusals = refusalsOf(view, engine);
  const findings = replicaFindings(view, engine, views);
  const operationsFull = findings.find(({ code }) => code === "operation-store-full");
  const cluster = {
    node_id: name,
    cluster_id: configuration.cluster_id,
    leader: leader === undefined ? null : nameOf(leader),
    term: status.term,
    commit_index: status.commit,
    applied_index: engine.appliedIndex,
    configuration: now.type,
    configuration_index: engine.stateMachine.members.index,
    voters: voters.length,
    quorum: Math.max(...groups.map((group) => majorityOf(group.length))),
    /** How many voter failures the cluster can tolerate when all voters are healthy. */
    failure_tolerance: Math.min(...groups.map((group) => group.length - majorityOf(group.length))),
    /** How many more failures it can tolerate right now. Negative if it has no quorum. */
    failures_tolerated_now: leads
      ? Math.min(...groups.map((group) => reached(group) - majorityOf(group.length)))
      : null,
    partition_state: partitionState(view),
    asleep: engine.quiescence.idle,
    ...(leads && status.successor !== undefined ? { transferring_to: nameOf(status.successor) } : {}),
    members: [...views],
    ...(refusals.length > 0 && { refusals }),
    ...(operationsFull && { operation_store_error: operationsFull.title }),
    warnings: titlesOf(findings),
  };
  return { cluster, findings };
}

/** Reports who the leader is, and whether writes can be committed. */
export function leadershipOf(view: ReplicaView): Leadership {
  const { name, engine } = view;
  if (!engine) {
    const successors = view.declined?.code === "removed" ? view.store?.state("former")?.members : undefined;
    return { name, term: 0, leads: false, ready: false, ...(successors && { successors }) };
  }
  const { leadership, members, stateMachine, quiescence, raft, role, ready } = engine;
  const { leader } = leadership;
  return {
    name,
    term: raft.status.term,
    ...(leader === undefined ? {} : { leader: nameOf(leader) }),
    leads: role === "leader",
    ready,
    members: [...new Set(members.ids.map(nameOf))],
    members_index: stateMachine.members.changedIndex,
    voters: [...new Set(votersOf(members.configuration).map(nameOf))],
    ...(isVoter(members.configuration, engine.id) ? {} : { learner: true }),
    ...addressesOf(engine),
    ...(quiescence.idle ? { asleep: true } : {}),
    tokens: tokenPositionOf(view, engine),
  };
}

/**
 * Returns the members' recorded addresses by name. While a voter is being replaced by a learner with the same
 * name, the voter's address wins.
 */
function addressesOf({ members, stateMachine }: Engine): Pick<Leadership, "addresses"> {
  const { configuration, ids } = members;
  const addresses: Record<string, string> = {};
  for (const id of ids) {
    const name = nameOf(id);
    const address = stateMachine.members.address(id);
    const replaced =
      !isVoter(configuration, id) && ids.some((other) => other !== id && nameOf(other) === name);
    if (address !== undefined && !replaced) addresses[name] = address;
  }
  return Object.keys(addresses).length === 0 ? {} : { addresses };
}

function memberView(view: ReplicaView, engine: Engine, id: string): MemberView {
  const { configuration, now } = view;
  const { status } = engine.raft;
  const nodeId = nameOf(id);
  const leads = status.role === "leader";
  const own = id === engine.id;
  const progress: Progress | undefined = leads ? status.progress.get(id) : undefined;
  const heardAt = engine.peers.heardAt(id);
  // Members send nothing while idle, so judge reachability as of when the cluster went idle.
  const since = engine.quiescence.idleSince ?? now;
  const known =
    own ||
    ((leads || id === engine.leadership.leader) &&
      (heardAt > 0 || engine.quiescence.idleSince === undefined));
  const named = configuration.location_hints[replicaNames(configuration).indexOf(nodeId)];
  return {
    node_id: nodeId,
    incarnation: incarnationOf(id),
    role:
      id === engine.leadership.leader
        ? "leader"
        : isVoter(engine.members.configuration, id)
          ? "follower"
          : "learner",
    region: engine.stateMachine.members.location(nodeId) ?? named ?? null,
    address: engine.stateMachine.members.address(id) ?? configuration.addresses.get(nodeId) ?? null,
    // The last index known to match the leader's log, or null if this replica can't tell.
    match_index: own ? engine.store.log.lastIndex : (progress?.matched ?? null),
    last_contact_ms_ago: own || heardAt === 0 ? null : now - heardAt,
    // Null if this replica can't tell, since followers only hear from the leader.
    reachable: known ? own || since - heardAt <= configuration.partition_detection_ms : null,
  };
}
