/**
 * The interface through which the router calls replicas, and its implementation on stubs, which lead to Durable Objects or to
 * other hosts. Tests replace it to simulate a network.
 */

import type { JsonText } from "../../protocol/json-text.ts";
import { RemoteReplica } from "../../protocol/remote-replica.ts";
import type { Declined, ReplicaCalls, ReplicaName, ReplicaStreams, ReplicaStub } from "../../protocol/rpc.ts";
import type { GetStub } from "../../protocol/stubs.ts";
import type { HostMembership } from "../host-membership.ts";

export interface CallOptions {
  readonly request_id: string;
  /** The region in which Cloudflare should create the replica. Only a replica that is not in the configuration needs it. */
  readonly location_hint?: string | undefined;
  /** Overrides the address that the group has recorded for the replica. */
  readonly address?: string | undefined;
  /** Is told the length of an answer from another host when its first bytes are here. */
  readonly arriving?: (bytes: number) => void;
}

/** Each method makes one call to a replica. If its promise rejects, the call may or may not have had an effect. */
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
  /** Opens a WebSocket. The response has the status 101 and the socket, or a body with the reason for the refusal. */
  open(replica: ReplicaName, path: string, signal: AbortSignal): Promise<Response>;
}

/** @param membership is given on a host, where each call to another host depends on it */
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
  return {
    async ask<Path extends keyof ReplicaCalls>(
      replica: ReplicaName,
      path: Path,
      request: string,
      { request_id, location_hint, address, arriving }: CallOptions,
    ) {
      const stub = getStub(replica, location_hint, address);
      const call = () =>
        stub instanceof RemoteReplica
          ? stub.ask(path, request, request_id, arriving)
          : stub.ask(path, request, request_id);
      // The search for a new leader must not take a second round trip, so an observation is sent at once. A refusal discards its answer.
      const early = membership && path === "/observe" ? call() : undefined;
      early?.catch(() => {});
      const refusal = membership && (await membership.refusalAt(replica, stub));
      if (refusal) return JSON.stringify(refusal) as JsonText<Declined>;
      const answer = await (early ?? call());
      if (answer === undefined) throw new Error(`${path} returned no response`);
      return answer as JsonText<ReplicaCalls[Path]["response"] | Declined>;
    },
    stream: (replica, path, body, signal) => fetchFrom(replica, path, { method: "POST", body, signal }),
    open: (replica, path, signal) => fetchFrom(replica, path, { headers: { upgrade: "websocket" }, signal }),
  };
}
