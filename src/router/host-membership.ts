/**
 * Keeps a host that is not a member from acting for the cluster. Its keys and tokens outlive its membership, so two rules apply:
 *
 * - While its replica belongs to no cluster, the router rejects every request that needs a token.
 * - The router calls another host only if that host has recently listed this replica's incarnation as a member.
 *
 * The second rule covers a host that was replaced while it was off, and doesn't know yet. It leaves that host with its own replica, which
 * can answer stale reads, but commits nothing unless it is the sole voter. Each peer confirms only for itself, so an outdated peer opens
 * no way to the others. Hosts of every release answer the question, and it wakes no idle cluster.
 */
import type { ClusterView } from "../api/members.ts";
import { type Problem, problem } from "../api/problem.ts";
import { hostFounding } from "../protocol/host-founding.ts";
import { RemoteReplica } from "../protocol/remote-replica.ts";
import type { Answer, Declined, ReplicaName, ReplicaStub, Unavailable } from "../protocol/rpc.ts";
import { isRecent } from "./recent.ts";

/** A confirmation expires, because a replica that has failed never learns of its removal, while its router keeps running. */
const CONFIRMED_MS = 30_000;
/** From this age on, one call renews a confirmation while the others still rely on it. */
const RENEWAL_MS = 20_000;

interface Confirmation {
  readonly incarnation: string;
  readonly askedAt: number;
  isBeingRenewed?: true;
}

/** The incarnation that each peer has confirmed last, and when it was asked. All requests of the isolate share this. */
const confirmations = new Map<ReplicaName, Confirmation>();

async function observe<Result>(stub: ReplicaStub, what: string): Promise<Answer<Result> | Declined> {
  const text = await stub.ask("/observe", JSON.stringify({ what }));
  if (text === undefined) throw new Error("/observe returned no response");
  return JSON.parse(text);
}

export class HostMembership {
  readonly #own: ReplicaName;
  readonly #ownStub: () => ReplicaStub;

  /** @param ownStub reaches the replica in this process, even if the cluster has given its name to another machine */
  constructor(own: ReplicaName, ownStub: () => ReplicaStub) {
    this.#own = own;
    this.#ownStub = ownStub;
  }

  /** Returns why this host serves no clients, or undefined if its replica belongs to a cluster. */
  async absence(): Promise<Problem | undefined> {
    if (hostFounding.id !== undefined) return undefined;
    // The call also makes a replica that has not started yet read its founding.
    const answer = await observe(this.#ownStub(), "overview").catch(() => undefined);
    if (hostFounding.id !== undefined) return undefined;
    const { code, detail } =
      answer?.type === "unavailable"
        ? answer
        : ({ code: "replica-unreachable", detail: "its replica is not responding" } as const);
    return problem(code, `this host can't serve requests: ${detail}`, {
      retry_after_ms: 1_000,
      extra: { ready: false },
    });
  }

  /** Returns why the router must not call `stub`, or undefined if it may. Rejects if that host can't be reached. */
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
    const answer = await observe<ClusterView>(stub, "cluster");
    // A replica that is stopped or in no cluster serves nothing, and operators must be able to see why.
    if (answer.type !== "answer" || answer.result.members.length === 0) return undefined;
    if (answer.result.members.some((one) => one.node_id === this.#own && one.incarnation === incarnation)) {
      confirmations.set(peer, { incarnation, askedAt });
      return undefined;
    }
    confirmations.delete(peer);
    const detail = `${peer} does not list this host as a member: either this host was removed or replaced, or ${peer} is still catching up`;
    return { type: "unavailable", code: "removed", detail, retry_after_ms: 1_000 };
  }
}
