/** Determines the role to display for each replica. */
import type { Health } from "../../src/api/cluster.ts";

/**
 * Returns a replica's role, correcting for stale leaders. An idle former leader keeps claiming leadership
 * until it hears from its successor, even across restarts. We show it as a follower if another replica knows
 * of a leader in a later term.
 * @param all The health reports of all replicas that responded.
 */
export function roleOf({ raft }: Health, all: readonly Health[]): string {
  const led = all.filter((health) => health.raft.leader_id !== "").map((health) => health.raft.term);
  if (raft.is_leader && raft.term < Math.max(...led)) return "follower";
  return typeof raft.role === "string" ? raft.role : raft.state.toLowerCase();
}
