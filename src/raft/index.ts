/** The Raft core's public exports. Start with `raft.ts`, which documents the interface. */
export type * from "./messages.ts";
export { createRaft } from "./node.ts";
export { isQuorum, isVoter, majorityOf, quorumReached, replicasOf, votersOf } from "./quorum.ts";
export type * from "./raft.ts";
