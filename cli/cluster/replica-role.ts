/** The roles of replicas as tables show them. */
import type { Health } from "../../src/api/cluster.ts";

/**
 * An idle replica that has led says that it leads until it hears of a newer leader, also after a restart. It is a follower if another
 * replica knows a leader of a later term.
 *
 * @param all what the replicas that answer say
 */
export function roleOf({ raft }: Health, all: readonly Health[]): string {
  const led = all.filter((health) => health.raft.leader_id !== "").map((health) => health.raft.term);
  if (raft.is_leader && raft.term < Math.max(...led)) return "follower";
  return typeof raft.role === "string" ? raft.role : raft.state.toLowerCase();
}
