/**
 * The entry point of a gateway Worker, which lets self-hosted replicas reach those on Cloudflare while a
 * cluster is migrating.
 */
export { PeerEntrance as default } from "./peer-entrance.ts";
