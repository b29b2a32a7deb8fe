/**
 * An HTTP client for a replica on another host.
 *
 * A host only accepts callers that can prove which replica they represent. Each pair of hosts shares a key,
 * which is simply sent in a header, so there is nothing to sign. TLS keeps the key secret and authenticates
 * the host that receives it.
 */

import type { Hosts } from "../config/configuration.ts";
import { FOUNDING_HEADER, hostFounding } from "./host-founding.ts";
import { explainCertificate, reportRejectedKey } from "./host-mismatch.ts";
import type { ReplicaName, ReplicaStub } from "./rpc.ts";

/** The header with the name of the replica being called. */
export const RECIPIENT_HEADER = "x-troika-addressee";
/** The header with the name of the replica on whose behalf the call is made. */
export const SENDER_HEADER = "x-troika-sender";
export const KEY_HEADER = "x-troika-key";
/** The path prefix for {@link ReplicaStub.ask} calls that are sent over HTTP. */
export const ASK_PREFIX = "/ask";

/**
 * The upper bound on any call from the router. A call is canceled sooner if the request that made it
 * finishes.
 */
const CALL_TIMEOUT_MS = 60_000;

/** Sends requests to other hosts, using this host's client certificate. */
export interface HostNetwork {
  fetch(url: string, init: object): Promise<Response>;
}

/** What a Worker needs to call self-hosted replicas. Both fields are undefined if it never calls any. */
export interface HostAccess {
  readonly network: HostNetwork | undefined;
  readonly hosts: Hosts | undefined;
}

export class RemoteReplica implements ReplicaStub {
  readonly #network: HostNetwork;
  readonly #address: string;
  readonly #name: ReplicaName;
  readonly #own: ReplicaName;
  readonly #headers: Readonly<Record<string, string>>;

  /**
   * @param name The replica to call.
   * @param own The replica on whose behalf we call. A router uses its local replica, or `name` if it has
   *   none.
   * @throws If no key is configured for this pair of replicas.
   */
  constructor({ network, hosts }: HostAccess, name: ReplicaName, address: string, own = hosts?.own ?? name) {
    const key = hosts?.keyOf(own, name);
    if (network === undefined || key === undefined)
      throw new Error(`no key is configured for the host of ${name}`);
    this.#network = network;
    this.#address = address;
    this.#name = name;
    this.#own = own;
    this.#headers = { [SENDER_HEADER]: own, [KEY_HEADER]: key, [RECIPIENT_HEADER]: name };
  }

  /**
   * Makes a call and returns the response body.
   *
   * @param onHeaders Called with the response's content length as soon as its headers arrive.
   */
  async ask(
    path: string,
    text: string,
    requestId?: string,
    onHeaders?: (bytes: number) => void,
  ): Promise<string> {
    const response = await this.fetch(`${this.#address}${ASK_PREFIX}${path}`, {
      method: "POST",
      body: text,
      headers: requestId === undefined ? {} : { "x-request-id": requestId },
      signal: AbortSignal.timeout(CALL_TIMEOUT_MS),
    });
    if (response.ok) {
      onHeaders?.(Number(response.headers.get("content-length")));
      return response.text();
    }
    await response.body?.cancel();
    throw new Error(`it returned HTTP ${response.status}`);
  }

  async fetch(
    url: string,
    init: RequestInit & { readonly headers?: Readonly<Record<string, string>> },
  ): Promise<Response> {
    const { pathname, search } = new URL(url);
    const { id } = hostFounding;
    const headers = { ...init.headers, ...this.#headers, ...(id && { [FOUNDING_HEADER]: id }) };
    let response: Response;
    try {
      response = await this.#network.fetch(`${this.#address}${pathname}${search}`, { ...init, headers });
    } catch (error) {
      throw explainCertificate(this.#own, this.#name, error);
    }
    if (response.status !== 403) return response;
    await response.body?.cancel();
    throw reportRejectedKey(this.#own, this.#own, this.#name);
  }
}
