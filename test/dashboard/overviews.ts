/** Builds `GET /api/v1/overview` responses for the dashboard tests. */
import type { Finding } from "../../src/api/findings/finding.ts";
import { findingsOf } from "../../src/api/findings/list.ts";
import type { Overview, ReplicaOverview } from "../../src/api/overview.ts";
import type { RespondingReplica } from "../../src/dashboard/model/replica.ts";

export function replica(number: number, more: Partial<RespondingReplica> = {}): RespondingReplica {
  return {
    node_id: `coordinator-${number}`,
    answered_ms: 4,
    role: "follower",
    term: 7,
    follows: "coordinator-1",
    heard_ms_ago: 40,
    first: 1,
    checkpoint: 0,
    commit: 100,
    applied: 100,
    last: 100,
    partition_state: "healthy",
    asleep: false,
    database_bytes: 80_000,
    ...more,
  };
}

export function absent(number: number, problem: string, detail = "a sentence"): ReplicaOverview {
  return { node_id: `coordinator-${number}`, problem, detail };
}

/**
 * Returns an overview of three healthy replicas with no tasks. By default, its findings follow from `more`, and
 * from those that the replicas have `reported`.
 */
export function overviewOf(more: Partial<Overview> = {}, reported: readonly Finding[] = []): Overview {
  const facts = {
    sees_all: true,
    now: "2026-12-17T12:00:00.000Z",
    version: "0.1.0",
    cluster_id: "troika",
    source: "coordinator-1",
    applied_index: 100,
    leader: "coordinator-1",
    leader_since: "2026-12-17T09:00:00.000Z",
    term: 7,
    asleep: false,
    voters: 3,
    quorum: 2,
    failures_tolerated_now: 1,
    warnings: [],
    replicas: [replica(1, { role: "leader" }), replica(2), replica(3)],
    request_id: "r",
    ...more,
  };
  return { findings: findingsOf(facts, reported), ...facts };
}
