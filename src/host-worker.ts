/**
 * The Worker's entry point on a self-hosted machine, where each process runs one replica.
 *
 * The router runs in the same process. A separate one would help with many parallel submissions, but would
 * slow down each of them and gain little end to end.
 */
export { PeerEntrance } from "./peer-entrance.ts";
export { default, Replica } from "./worker.ts";
