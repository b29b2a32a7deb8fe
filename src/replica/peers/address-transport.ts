/** Chooses the transport for each peer, and implements the HTTP transport for replicas on other hosts. */
import type { Configuration } from "../../config/configuration.ts";
import { HostMismatch } from "../../protocol/host-mismatch.ts";
import type { JsonText } from "../../protocol/json-text.ts";
import { RemoteReplica } from "../../protocol/remote-replica.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { ReplicaName } from "../../protocol/rpc.ts";
import {
  type AddressOf,
  createEndpointResolver,
  type Endpoint,
  type ReplicaBindings,
  stubsOf,
} from "../../protocol/stubs.ts";
import { ORDER_HEADER, Sequencer } from "./arrival-order.ts";
import type { CallDepth } from "./call-depth.ts";
import type { PeerCalls } from "./calls.ts";
import { NoConnection } from "./failures.ts";
import { type PeerTransport, StubTransport, type Timeout, Timeouts } from "./transport.ts";

interface Link {
  readonly replica: RemoteReplica;
  readonly numbering: Sequencer;
}

/**
 * Creates a transport that routes each call to the replica's current location, using a Durable Object stub or
 * HTTP.
 *
 * @param own Returns the name of the calling replica.
 */
export function peerTransport(
  env: ReplicaBindings,
  configuration: Configuration,
  own: () => ReplicaName,
  recorded: AddressOf,
  depth: CallDepth,
): PeerTransport {
  const access = { network: env.HOST_NETWORK, hosts: configuration.hosts };
  const findPlace = createEndpointResolver(env, configuration, recorded);
  const transports = new Map<Endpoint, PeerTransport>();
  const transportTo = (place: Endpoint): PeerTransport => {
    const known = transports.get(place);
    if (known !== undefined) return known;
    const made =
      typeof place === "string"
        ? new AddressTransport((name) => new RemoteReplica(access, name, place, own()))
        : new StubTransport(stubsOf(place, configuration), depth);
    transports.set(place, made);
    return made;
  };
  return {
    ask(to, path, request, timeout, address, mayOvertake) {
      let transport: PeerTransport;
      try {
        transport = transportTo(findPlace(to, address));
      } catch (error) {
        return Promise.reject(error);
      }
      return transport.ask(nameOf(to), path, request, timeout, undefined, mayOvertake);
    },
  };
}

export class AddressTransport implements PeerTransport {
  readonly #replicaOf: (name: ReplicaName) => RemoteReplica;
  readonly #links = new Map<ReplicaName, Link>();
  readonly #timeouts = new Timeouts();

  constructor(replicaOf: (name: ReplicaName) => RemoteReplica) {
    this.#replicaOf = replicaOf;
  }

  async ask<Path extends keyof PeerCalls>(
    name: ReplicaName,
    path: Path,
    request: JsonText<PeerCalls[Path]["request"]>,
    timeout: Timeout,
    _address?: string,
    mayOvertake = false,
  ): Promise<JsonText<PeerCalls[Path]["response"]>> {
    const link = this.#links.get(name) ?? { replica: this.#replicaOf(name), numbering: new Sequencer() };
    this.#links.set(name, link);
    const controller = new AbortController();
    try {
      const call = (order?: string) => send(link.replica, path, request, controller.signal, order);
      const response = await this.#timeouts.limit(
        mayOvertake ? call() : link.numbering.number(call),
        timeout,
      );
      return response as JsonText<PeerCalls[Path]["response"]>;
    } catch (error) {
      // Abort the request, or the connection to an unresponsive host would stay open until TCP times out.
      controller.abort(error);
      throw error;
    }
  }
}

async function send(
  replica: RemoteReplica,
  path: string,
  body: string,
  signal: AbortSignal,
  order: string | undefined,
): Promise<string> {
  const headers: Record<string, string> = order === undefined ? {} : { [ORDER_HEADER]: order };
  const call = replica.fetch(`https://replica${path}`, { method: "POST", headers, body, signal });
  const response = await call.catch((error: unknown) => {
    if (error instanceof HostMismatch) throw error;
    throw new NoConnection(error instanceof Error ? error.message : String(error));
  });
  if (response.ok) return response.text();
  await response.body?.cancel();
  throw new Error(`it returned HTTP ${response.status}`);
}
