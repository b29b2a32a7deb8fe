/**
 * Tests how many more replica failures the cluster can tolerate, and the reason it reports when that number
 * is zero.
 */
import { expect, test } from "vitest";
import { notice, urgent } from "../../src/api/findings/finding.ts";
import type { ReplicaOverview } from "../../src/api/overview.ts";
import { faultToleranceOf, type GroupView } from "../../src/router/health/fault-tolerance.ts";
import { absent, replica } from "../dashboard/overviews.ts";

const ALL = [replica(1, { role: "leader" }), replica(2), replica(3)];

function tolerance(replicas: readonly ReplicaOverview[], more: Partial<GroupView> = {}) {
  const view = {
    asleep: false,
    voters: 3,
    quorum: 2,
    failures_tolerated_now: 1,
    findings: [],
    configured: 3,
  };
  return faultToleranceOf({ ...view, replicas, ...more });
}

test("three healthy voters tolerate one failure", () => {
  expect(tolerance(ALL)).toEqual({ failures_tolerated_now: 1, degraded: undefined });
});

test.each<[string, readonly ReplicaOverview[], Partial<GroupView>]>([
  [
    "coordinator-3 is a learner: promote it",
    [...ALL.slice(0, 2), replica(3, { role: "learner" })],
    // The voter count stays at three, because a replica that lost its storage remains a voter until its
    // replacement is promoted.
    { failures_tolerated_now: 0 },
  ],
  [
    "coordinator-3 is a learner: promote it",
    [...ALL.slice(0, 2), replica(3, { role: "learner" })],
    { voters: 2, failures_tolerated_now: 0 },
  ],
  ["2 of 3 replicas are members: add another one", ALL.slice(0, 2), { voters: 2, failures_tolerated_now: 0 }],
  // The leader hasn't noticed the stopped replica yet.
  ["coordinator-3 is stopped", [...ALL.slice(0, 2), absent(3, "replica-stopped")], {}],
  [
    "coordinator-3 has lost its storage: replace it",
    [...ALL.slice(0, 2), absent(3, "storage-lost")],
    { asleep: true },
  ],
  [
    "coordinator-2 and coordinator-3 are unavailable",
    [replica(1), absent(2, "replica-stopped"), absent(3, "replica-unreachable"), replica(4), replica(5)],
    { voters: 5, quorum: 3, configured: 5, failures_tolerated_now: 2 },
  ],
  [
    "coordinator-3 has not heard from the leader for 40 s",
    [...ALL.slice(0, 2), replica(3, { heard_ms_ago: 40_000 })],
    { failures_tolerated_now: 0 },
  ],
  [
    "coordinator-3 cannot find a leader",
    [...ALL.slice(0, 2), replica(3, { role: "candidate" })],
    { failures_tolerated_now: 0 },
  ],
  [
    "coordinator-3 stores nothing",
    ALL,
    {
      failures_tolerated_now: 0,
      findings: [
        urgent("setting-unknown", "coordinator-1", "a typo"),
        urgent("replica-stalled", "coordinator-3", "coordinator-3 stores nothing"),
      ],
    },
  ],
  [
    "a replica has not caught up yet",
    ALL,
    { failures_tolerated_now: 0, findings: [notice("not-finalized", "cluster", "not finalized")] },
  ],
])("reports why no more failures can be tolerated: %s", (degraded, replicas, more) => {
  expect(tolerance(replicas, more)).toEqual({ failures_tolerated_now: 0, degraded });
});

test("a five-voter cluster with one voter down tolerates one more failure", () => {
  const replicas = [...ALL, replica(4), absent(5, "replica-stopped")];
  const more = { voters: 5, quorum: 3, configured: 5, failures_tolerated_now: 2 };
  expect(tolerance(replicas, more)).toEqual({ failures_tolerated_now: 1, degraded: undefined });
});

test("a single replica is not degraded", () => {
  const more = { voters: 1, quorum: 1, configured: 1, failures_tolerated_now: 0 };
  expect(tolerance(ALL.slice(0, 1), more).degraded).toBeUndefined();
});

test("without a quorum, the tolerance is negative and the cluster isn't reported as merely degraded", () => {
  const replicas = [replica(1), absent(2, "replica-stopped"), absent(3, "replica-stopped")];
  expect(tolerance(replicas)).toEqual({ failures_tolerated_now: -1, degraded: undefined });
  const unknown = { failures_tolerated_now: undefined };
  expect(tolerance(replicas, unknown)).toEqual({ failures_tolerated_now: -1, degraded: undefined });
  expect(tolerance(ALL, unknown)).toEqual({ failures_tolerated_now: undefined, degraded: undefined });
});

test("an idle cluster's tolerance is based on the replicas' responses instead of the leader's stale view", () => {
  const more = { asleep: true, failures_tolerated_now: 0 };
  expect(tolerance(ALL, more)).toEqual({ failures_tolerated_now: 1, degraded: undefined });
});
