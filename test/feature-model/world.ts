/** What the moves of one history share: the cluster, its model, the tenants' services and the transcript. */
import { Random, streamOf } from "../raft/simulation/random.ts";
import { Model, TENANTS, type Tenant } from "./model.ts";
import { type Exchange, Service } from "./service.ts";
import type { Site } from "./site.ts";

/** One random action of a user, which it applies to both the cluster and the model. */
export type Move = (world: World) => Promise<void>;

/** Starts every text that a tenant sends, so that we can recognize it anywhere. */
export const PRIVATE = "private-";
const IDS_AND_TEXTS = new RegExp(`[0-9a-f]{8}-[0-9a-f-]{27}|${PRIVATE}(${TENANTS.join("|")})`, "g");

export class World {
  readonly model = new Model();
  readonly site: Site;
  readonly random: Random;
  /** The public keys for sealed tasks. */
  readonly recipients: readonly [string, string];
  readonly services: Readonly<Record<Tenant, Service>>;
  /** The `vk_hash` of each circuit, which a worker needs even while the circuit is retired. */
  readonly keyHashes = new Map<string, string>();
  /** The owner of every task and input file that has ever existed, by its ID. */
  readonly owners = new Map<string, Tenant>();
  /** The responses in which a tenant saw another tenant's IDs or texts. */
  readonly leaks: string[] = [];
  readonly transcript: string[] = [];
  /** How often each kind of event has happened. */
  readonly counts = new Map<string, number>();
  #serial = 0;

  constructor(seed: number, site: Site, recipients: readonly [string, string]) {
    this.site = site;
    this.random = new Random(streamOf(seed, "moves"));
    this.recipients = recipients;
    const serviceOf = (tenant: Tenant): Service =>
      new Service({
        url: () => site.url,
        token: () => this.model.state.tokens.get(tenant) ?? "",
        onExchange: (exchange) => this.#findLeaks(tenant, exchange),
      });
    this.services = { ann: serviceOf("ann"), bob: serviceOf("bob") };
  }

  /** Returns a text that starts with `prefix`, and that this history hasn't used before. */
  unique(prefix: string): string {
    return `${prefix}-${this.#serial++}.`;
  }

  randomTag(tenant: Tenant): string {
    return `${PRIVATE}${tenant}-tag-${this.random.between(1, 4)}`;
  }

  /** Counts an event, and adds it to the transcript. */
  note(event: string, ...details: readonly unknown[]): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + 1);
    this.transcript.push([event, ...details.map((detail) => JSON.stringify(detail))].join(" "));
  }

  #findLeaks(tenant: Tenant, { request, response }: Exchange): void {
    for (const [word, author] of response.matchAll(IDS_AND_TEXTS))
      if ((author ?? this.owners.get(word) ?? tenant) !== tenant && !request.includes(word))
        this.leaks.push(`${tenant} saw ${word} in the response to ${request}: ${response.slice(0, 400)}`);
  }
}

/** Returns the code with which the cluster rejected a call, and rethrows any other error. */
export function rejectionOf(error: unknown): string {
  // Each service has its own copy of `ClientError`, so `instanceof` wouldn't work.
  const { code, retryable } = Object(error);
  if (typeof code !== "string" || retryable !== false) throw error;
  return code;
}

/** Resolves to "ok", or to the code with which the cluster rejected the call. */
export function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(() => "ok", rejectionOf);
}
