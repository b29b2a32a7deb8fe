/**
 * The entry point for requests from other hosts. On a self-hosted machine, it listens on a separate socket
 * that isn't reachable through the public one. During a migration from Cloudflare, it runs as a separate
 * Worker (`entrance-worker.ts`).
 */

import { WorkerEntrypoint } from "cloudflare:workers";
import { NODE_ID } from "./api/constants.ts";
import { parseConfiguration } from "./config/configuration.ts";
import { FOUNDING_HEADER, hostFounding } from "./protocol/host-founding.ts";
import { reportRejectedKey } from "./protocol/host-mismatch.ts";
import { ASK_PREFIX, KEY_HEADER, RECIPIENT_HEADER, SENDER_HEADER } from "./protocol/remote-replica.ts";
import type { Leadership, ReplicaStub, Unavailable } from "./protocol/rpc.ts";
import { stubsOf } from "./protocol/stubs.ts";
import type { Env } from "./replica/replica.ts";
import { noteFullDisk } from "./replica/storage/full-disk.ts";
import { equalDigests } from "./router/util/digest.ts";

/** Caches whether the replica has ever had peers. Once true, it stays true, so we can stop asking. */
let hasHadPeers = false;

async function hasAlwaysBeenAlone(replica: ReplicaStub): Promise<boolean> {
  if (hasHadPeers) return false;
  const text = await replica.ask("/observe", JSON.stringify({ what: "leadership" }));
  const { members, members_index = 0, learner }: Partial<Leadership> = JSON.parse(text ?? "{}").result ?? {};
  if (members === undefined || learner) return false;
  hasHadPeers = members.length > 1 || members_index > 0;
  return !hasHadPeers;
}

/**
 * Checks whether the replica may serve a host whose cluster identity is `founding`, and returns the reason if
 * not.
 */
async function mismatchOf(replica: ReplicaStub, founding: string): Promise<string | undefined> {
  // If the replica hasn't started yet, this call makes it load its cluster identity.
  if (hostFounding.id === undefined) await replica.ask("/peer/hello", "{}");
  if (founding !== (hostFounding.id ?? founding))
    return "belongs to a separate cluster with the same ID: see docs/disaster.md#a-second-cluster";
  // The caller has joined this cluster. If our replica still thinks that it is the only member, it would
  // commit the caller's tasks without a quorum.
  if (founding === hostFounding.id && (await hasAlwaysBeenAlone(replica)))
    return "doesn't know of any other replica, so its storage may be an old copy: see docs/disaster.md";
  return undefined;
}

/** Authenticates calls from routers and replicas on other hosts, and forwards them to a local replica. */
export class PeerEntrance extends WorkerEntrypoint<Env> {
  override async fetch(request: Request): Promise<Response> {
    const { env } = this;
    const configuration = parseConfiguration(env as unknown as Record<string, unknown>);
    const { hosts } = configuration;
    const [addressee, sender, given] = [RECIPIENT_HEADER, SENDER_HEADER, KEY_HEADER].map(
      (name) => request.headers.get(name) ?? "",
    );
    const own = hosts?.own ?? addressee ?? "";
    const key = NODE_ID.test(own) ? hosts?.keyOf(own, sender ?? "") : undefined;
    if (key === undefined || !equalDigests(key, given ?? "")) {
      if (key !== undefined && sender && NODE_ID.test(sender)) reportRejectedKey(own, sender, own);
      return new Response("the key does not match the sender", { status: 403 });
    }
    const replica = stubsOf(env.REPLICA, configuration)(own);
    const { pathname } = new URL(request.url);
    const failed = (error: unknown): Response => {
      if (hosts?.own === undefined || !String(error).includes("SQLITE_FULL")) throw error;
      noteFullDisk(own, Date.now());
      return new Response(null, { status: 503 });
    };
    const isAsked = pathname.startsWith(`${ASK_PREFIX}/`);
    const founding = request.headers.get(FOUNDING_HEADER);
    // For calls from other replicas (`/peer`), the replica checks the cluster identity itself.
    if (founding !== null && hosts?.own !== undefined && !pathname.startsWith("/peer")) {
      const mismatch = await mismatchOf(replica, founding).catch(failed);
      if (mismatch instanceof Response) return mismatch;
      if (mismatch !== undefined) {
        const declined: Unavailable = {
          type: "unavailable",
          code: "storage-lost",
          detail: `${own} ${mismatch}`,
          retry_after_ms: 1_000,
        };
        return Response.json(declined, { status: isAsked ? 200 : 409 });
      }
    }
    if (!isAsked) return replica.fetch(request).catch(failed);
    const path = pathname.slice(ASK_PREFIX.length);
    // Messages between replicas must go through `fetch`, which tells the replica who sent them.
    if (path.startsWith("/peer")) return new Response(null, { status: 404 });
    const requestId = request.headers.get("x-request-id") ?? undefined;
    return replica.ask(path, await request.text(), requestId).then((text) => new Response(text), failed);
  }
}
