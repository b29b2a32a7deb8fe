/** Tests which saved faults `troika start` blames for a missing quorum. */
import { expect, test } from "vitest";
import { blockingFaults, DEGRADED_GRACE_MS } from "../../cli/local-cluster/saved-drill.ts";
import type { ReplicaOverview } from "../../src/api/overview.ts";

const NO_FAULT = { isolated: false, delay_ms: 0, drop_rate: 0 };
const STATES = {
  up: { role: "follower", fault: NO_FAULT },
  learner: { role: "learner", fault: NO_FAULT },
  starting: { problem: "replica-unreachable" },
  stopped: { problem: "replica-stopped" },
  isolated: { role: "follower", fault: { ...NO_FAULT, isolated: true } },
  dropping: { role: "follower", fault: { ...NO_FAULT, drop_rate: 1 } },
  slow: { role: "follower", fault: { ...NO_FAULT, delay_ms: 9_000 } },
};

test.each<[readonly (keyof typeof STATES)[], number | undefined, number, readonly string[]]>([
  [["stopped", "stopped", "up"], 2, 0, ["stopped", "stopped"]],
  [["stopped", "stopped", "stopped"], undefined, 0, ["stopped", "stopped", "stopped"]],
  [["stopped", "isolated", "up", "learner"], 2, 0, ["stopped", "cut off"]],
  [["dropping", "dropping", "up"], 2, 0, ["cut off", "cut off"]],
  [["slow", "slow", "up"], 2, 0, []],
  [["slow", "slow", "up"], 2, DEGRADED_GRACE_MS, ["slowed down", "slowed down"]],
  [["stopped", "starting", "up"], 2, DEGRADED_GRACE_MS, []],
  [["stopped"], undefined, 0, ["stopped"]],
  [["isolated"], 1, DEGRADED_GRACE_MS, []],
])("%j with a quorum of %s, after %i ms: %j", (states, quorum, waitedMs, kinds) => {
  const replicas = states.map(
    (state, n) => ({ node_id: `coordinator-${n}`, ...STATES[state] }) as ReplicaOverview,
  );
  expect(blockingFaults({ replicas, quorum }, waitedMs).map(({ kind }) => kind)).toEqual(kinds);
});
