/**
 * Shares the cluster's identity (its "founding") between a host's replica and router, which run in the same
 * isolate. The router sends it with every call to another host, so that a different cluster running at a
 * member's address can't accept our requests.
 */
export const FOUNDING_HEADER = "x-troika-founding";

/**
 * The identity of this host's replica. Both fields are undefined on Cloudflare, and until the replica handles
 * its first event.
 */
export const hostFounding: {
  /** The cluster's founding ID, or undefined if the replica isn't a member of any cluster. */
  id: string | undefined;
  /** The incarnation of this host's replica. */
  incarnation: string | undefined;
} = { id: undefined, incarnation: undefined };
