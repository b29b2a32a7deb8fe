/**
 * The interface that the router uses to call replicas, and an implementation based on stubs for Durable
 * Objects and remote hosts. Tests substitute their own to simulate a network.
 */

import type { JsonText } from "../../protocol/json-text.ts";
import { RemoteReplica } from "../../protocol/remote-replica.ts";
import type { Declined, ReplicaCalls, ReplicaName, ReplicaStreams, ReplicaStub } from "../../protocol/rpc.ts";
import type { GetStub } from "../../protocol/stubs.ts";
import type { HostMembership } from "./host-membership.ts";

export interface CallOptions {
  readonly request_id: string;
  /**
   * The region in which Cloudflare should create the replica. Only a replica that is not in the configuration
   * needs it.
   */
  readonly location_hint?: string | undefined;
  /** Overrides the address that the group has recorded for the replica. */
  readonly address?: string | undefined;
  /** Called with the size of a response from another host as soon as it starts to arrive. */
  readonly arriving?: (bytes: number) => void;
}

/**
 * Each method makes one call to a replica. If its promise rejects, the call may or may not have had an
 * effect.
 */
export interface Transport {
  ask<Path extends keyof ReplicaCalls>(
    replica: ReplicaName,
    path: Path,
    request: JsonText<ReplicaCalls[Path]["request"]>,
    options: CallOptions,
  ): Promise<JsonText<ReplicaCalls[Path]["response"] | Declined>>;
  stream<Path extends keyof ReplicaStreams>(
    replica: ReplicaName,
    path: Path,
    request: JsonText<ReplicaStreams[Path]["request"]>,
    signal: AbortSignal,
  ): Promise<Response>;
  /**
   * Opens a WebSocket. On success, the response has status 101 and the socket. Otherwise its body explains
   * the rejection.
   */
  open(replica: ReplicaName, path: string, signal: AbortSignal): Promise<Response>;
}

/**
 * Creates the production transport.
 * @param membership Set when self-hosted. Each call to another host first checks that it still lists us as a
 *   member.
 */
export function routerTransport(getStub: GetStub<ReplicaStub>, membership?: HostMembership): Transport {
  async function fetchFrom(
    replica: ReplicaName,
    path: string,
    init: Parameters<ReplicaStub["fetch"]>[1],
  ): Promise<Response> {
    const stub = getStub(replica);
    const refusal = membership && (await membership.refusalAt(replica, stub));
    return refusal ? Response.json(refusal, { status: 409 }) : stub.fetch(`https://replica${path}`, init);
  }

  /**
   * Starts a call without awaiting it, so that nothing keeps its stub alive. A stub counts as about 32 kB of the
   * isolate's memory until it is collected, which is more than all the rest of a long poll.
   */
  async function startCall(
    replica: ReplicaName,
    path: keyof ReplicaCalls,
    request: string,
    { request_id, location_hint, address, arriving }: CallOptions,
  ): Promise<string | undefined> {
    const stub = getStub(replica, location_hint, address);
    const call = () =>
      stub instanceof RemoteReplica
        ? stub.ask(path, request, request_id, arriving)
        : stub.ask(path, request, request_id);
    // Send status queries in parallel with the membership check, so that finding a new leader takes only
    // one round trip. If the check fails, we discard the response.
    const early = membership && path === "/observe" ? call() : undefined;
    early?.catch(() => {});
    const refusal = membership && (await membership.refusalAt(replica, stub));
    return refusal ? JSON.stringify(refusal) : (early ?? call());
  }

  return {
    async ask<Path extends keyof ReplicaCalls>(
      replica: ReplicaName,
      path: Path,
      request: string,
      options: CallOptions,
    ) {
      const response = await startCall(replica, path, request, options);
      if (response === undefined) throw new Error(`${path} returned no response`);
      return response as JsonText<ReplicaCalls[Path]["response"] | Declined>;
    },
    stream: (replica, path, body, signal) => fetchFrom(replica, path, { method: "POST", body, signal }),
    open: (replica, path, signal) => fetchFrom(replica, path, { headers: { upgrade: "websocket" }, signal }),
  };
}
