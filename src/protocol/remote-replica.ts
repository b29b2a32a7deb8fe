/**
 * A replica in another process, reached by HTTP at its address. Its host lets in only callers that prove which replica they speak
 * for: each two hosts share a key, which travels in a header and therefore costs no computation. TLS keeps it secret, and proves to
 * the caller whom it gives the key.
 */

import type { Hosts } from "../config/configuration.ts";
import { FOUNDING_HEADER, hostFounding } from "./host-founding.ts";
import { explainCertificate, refusedKey } from "./host-mismatch.ts";
import type { ReplicaName, ReplicaStub } from "./rpc.ts";

/** The replica that is called. */
export const ADDRESSEE_HEADER = "x-troika-addressee";
/** The replica that the caller speaks for. */
export const SENDER_HEADER = "x-troika-sender";
export const KEY_HEADER = "x-troika-key";
/** This prefix marks the path of a call that is answered by text, as {@link ReplicaStub.ask} does. */
export const ASK_PREFIX = "/ask";

/** No call of the router takes longer than this. A call ends earlier if its request does. */
const ASK_MS_MAX = 60_000;

/** Sends requests to other hosts, with the certificate of this one. */
export interface HostNetwork {
  fetch(url: string, init: object): Promise<Response>;
}

/** What a Worker needs to reach replicas on hosts. The fields are undefined in a Worker that reaches none. */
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
   * @param name the replica that is called
   * @param own the replica that calls. A router speaks for any replica of its process, or for the one that it calls
   * @throws if there is no key for the two
   */
  constructor({ network, hosts }: HostAccess, name: ReplicaName, address: string, own = hosts?.own ?? name) {
    const key = hosts?.keyOf(own, name);
    if (network === undefined || key === undefined)
      throw new Error(`no key is configured for the host of ${name}`);
    this.#network = network;
    this.#address = address;
    this.#name = name;
    this.#own = own;
    this.#headers = { [SENDER_HEADER]: own, [KEY_HEADER]: key, [ADDRESSEE_HEADER]: name };
  }

  /** @param arriving is told the length of the answer when its first bytes are here */
  async ask(
    path: string,
    text: string,
    request_id?: string,
    arriving?: (bytes: number) => void,
  ): Promise<string> {
    const response = await this.fetch(`${this.#address}${ASK_PREFIX}${path}`, {
      method: "POST",
      body: text,
      headers: request_id === undefined ? {} : { "x-request-id": request_id },
      signal: AbortSignal.timeout(ASK_MS_MAX),
    });
    if (response.ok) {
      arriving?.(Number(response.headers.get("content-length")));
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
    throw refusedKey(this.#own, this.#own, this.#name);
  }
}
