/** The Raft core. Start with `raft.ts`, which describes what a host sees. */
export type * from "./messages.ts";
export { createRaft } from "./node.ts";
export { isQuorum, isVoter, majorityOf, quorumReached, replicasOf, votersOf } from "./quorum.ts";
export type * from "./raft.ts";
