/**
 * Events that one replica observes itself. They are sent to clients that listen at this replica, and are in no log, so they have no
 * position and need no quorum.
 */
import type { ReplicaName } from "../protocol/rpc.ts";

export type Observation =
  /** This replica has learnt who leads `term`. */
  | { readonly type: "raft.leader_elected"; readonly leader_id: ReplicaName; readonly term: number }
  /** This replica knows no leader any more; `term` is the one it acts in from now on. */
  | { readonly type: "raft.leader_lost"; readonly leader_id: ReplicaName; readonly term: number }
  /**
   * `node_id` has been silent for the detection period: a member, as the leader notices, or this replica itself, which
   * finds no leader. `health` is this replica's own at that moment.
   */
  | {
      readonly type: "partition.detected";
      readonly node_id: ReplicaName;
      readonly health: "healthy" | "unhealthy";
    }
  /** `node_id` is heard again, or this replica has found a leader. */
  | {
      readonly type: "partition.recovered";
      readonly node_id: ReplicaName;
      readonly new_leader: ReplicaName;
    }
  /** This replica has deleted log entries that are in a checkpoint. */
  | { readonly type: "log.compacted"; readonly entries_removed: number };
