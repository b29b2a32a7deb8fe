/**
 * Events that a replica observes locally and sends to its own subscribers. They aren't in the log, so they
 * have no position and don't need a quorum.
 */
import type { ReplicaName } from "../protocol/rpc.ts";

export type Observation =
  /** This replica has learned who the leader of `term` is. */
  | { readonly type: "raft.leader_elected"; readonly leader_id: ReplicaName; readonly term: number }
  /** This replica no longer knows of a leader. `term` is its current term. */
  | { readonly type: "raft.leader_lost"; readonly leader_id: ReplicaName; readonly term: number }
  /**
   * `node_id` has been unreachable for the failure detection period. It is either a member that the leader
   * can't reach, or this replica itself if it can't find a leader. `health` is this replica's health at that
   * time.
   */
  | {
      readonly type: "partition.detected";
      readonly node_id: ReplicaName;
      readonly health: "healthy" | "unhealthy";
      /** Set if `node_id` is the reporting replica itself, which has lost contact with a quorum. */
      readonly lost_quorum?: true;
    }
  /** `node_id` is reachable again, or this replica has found a leader. */
  | {
      readonly type: "partition.recovered";
      readonly node_id: ReplicaName;
      readonly new_leader: ReplicaName;
    }
  /** This replica has deleted log entries that a checkpoint covers. */
  | { readonly type: "log.compacted"; readonly entries_removed: number };
