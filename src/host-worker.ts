/** The Worker's entry point on a self-hosted machine, where each process runs one replica. */
export { PeerEntrance } from "./peer-entrance.ts";
export { default, Replica } from "./worker.ts";
