/**
 * Stops a host that isn't a member from acting on behalf of the cluster. Its keys and tokens outlive its
 * membership, so we enforce two rules:
 *
 * - While the local replica belongs to no cluster, the router rejects every request that needs a token.
 * - The router calls another host only if that host has recently listed the local replica's incarnation as a
 *   member.
 *
 * The second rule covers a host that was replaced while it was offline and doesn't know it yet. That host can
 * reach only its own replica, which serves stale reads but can't commit unless it is the sole voter. Each
 * peer confirms only for itself, so an outdated peer doesn't grant access to the others. Every release
 * supports the membership query, and it doesn't wake an idle cluster.
 */
import type { ClusterView } from "../../api/members.ts";
import { type Problem, problem } from "../../api/problem.ts";
import { hostFounding } from "../../protocol/host-founding.ts";
import { RemoteReplica } from "../../protocol/remote-replica.ts";
import type { Declined, ReplicaName, ReplicaResponse, ReplicaStub, Unavailable } from "../../protocol/rpc.ts";
import { isRecent } from "../util/recent.ts";

/**
 * How long a confirmation lasts. It has to expire, because a failed replica never learns of its removal, and
 * its router keeps running.
 */
const CONFIRMED_MS = 30_000;
/** Once a confirmation is this old, one call renews it while other calls continue to use it. */
const RENEWAL_MS = 20_000;

interface Confirmation {
  readonly incarnation: string;
  readonly askedAt: number;
  isBeingRenewed?: true;
}

/**
 * The incarnation that each peer last confirmed, and when we asked. Shared by all requests in the isolate.
 */
const confirmations = new Map<ReplicaName, Confirmation>();

async function observe<Result>(stub: ReplicaStub, what: string): Promise<ReplicaResponse<Result> | Declined> {
  const text = await stub.ask("/observe", JSON.stringify({ what }));
  if (text === undefined) throw new Error("/observe returned no response");
  return JSON.parse(text);
}

export class HostMembership {
  readonly #own: ReplicaName;
  readonly #ownStub: () => ReplicaStub;

  /**
   * @param ownStub Returns the replica in this process, even if the cluster has since given its name to
   *   another machine.
   */
  constructor(own: ReplicaName, ownStub: () => ReplicaStub) {
    this.#own = own;
    this.#ownStub = ownStub;
  }

  /**
   * Returns an error that explains why this host can't serve clients, or undefined if its replica belongs to
   * a cluster.
   */
  async absence(): Promise<Problem | undefined> {
    if (hostFounding.id !== undefined) return undefined;
    // If the replica hasn't started yet, this call also makes it load its cluster identity, so check again
    // afterward.
    const response = await observe(this.#ownStub(), "overview").catch(() => undefined);
    if (hostFounding.id !== undefined) return undefined;
    const { code, detail } =
      response?.type === "unavailable"
        ? response
        : ({ code: "replica-unreachable", detail: "its replica is not responding" } as const);
    return problem(code, `this host can't serve requests: ${detail}`, {
      retry_after_ms: 1_000,
      extra: { ready: false },
    });
  }

  /**
   * Returns an error if the peer behind `stub` doesn't list this host as a member, or undefined if the router
   * may call it. Rejects if the peer can't be reached.
   */
  async refusalAt(peer: ReplicaName, stub: ReplicaStub): Promise<Unavailable | undefined> {
    if (!(stub instanceof RemoteReplica)) return undefined;
    if (hostFounding.incarnation === undefined) await observe(this.#ownStub(), "leadership");
    const { incarnation = "" } = hostFounding;
    const known = confirmations.get(peer);
    if (known?.incarnation === incarnation) {
      if (isRecent(known.askedAt, known.isBeingRenewed ? CONFIRMED_MS : RENEWAL_MS)) return undefined;
      known.isBeingRenewed = true;
    }
    const askedAt = Date.now();
    const response = await observe<ClusterView>(stub, "cluster");
    // Allow calls to a replica that is stopped or belongs to no cluster. It won't serve any data, and
    // operators need to see its error.
    if (response.type !== "answer" || response.result.members.length === 0) return undefined;
    if (response.result.members.some((one) => one.node_id === this.#own && one.incarnation === incarnation)) {
      confirmations.set(peer, { incarnation, askedAt });
      return undefined;
    }
    confirmations.delete(peer);
    const detail = `${peer} does not list this host as a member: either this host was removed or replaced, or ${peer} is still catching up`;
    return { type: "unavailable", code: "removed", detail, retry_after_ms: 1_000 };
  }
}
