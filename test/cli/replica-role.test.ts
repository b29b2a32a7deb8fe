/** Tests which role the `cluster` and `status` commands show for a replica. */
import { expect, test } from "vitest";
import { roleOf } from "../../cli/cluster/replica-role.ts";
import type { Health } from "../../src/api/cluster.ts";

function health(role: string, term: number, leaderId: string): Health {
  const isLeader = role === "leader";
  return {
    raft: { role, is_leader: isLeader, term, leader_id: leaderId, state: isLeader ? "Leader" : "Follower" },
  } as never;
}

test("a stale leader that restarted while the cluster was idle is shown as a follower", () => {
  const old = health("leader", 2, "coordinator-1");
  const all = [old, health("leader", 3, "coordinator-2"), health("follower", 3, "coordinator-2")];
  expect(all.map((one) => roleOf(one, all))).toEqual(["follower", "leader", "follower"]);
  // The same applies if the new leader is unreachable.
  expect(roleOf(old, [old, health("follower", 3, "coordinator-2")])).toBe("follower");
});

test("the leader is still shown as the leader when a candidate has a higher term", () => {
  const leader = health("leader", 2, "coordinator-1");
  expect(roleOf(leader, [leader, health("candidate", 3, "")])).toBe("leader");
});
