/**
 * Simulates three hosts in virtual time, each with a real replica and a real router. Tests can partition the
 * network and power off hosts.
 */
import { createHash } from "node:crypto";
import { type RouterOptions, route } from "../../src/router/router.ts";
import "../failover/sockets.ts";
import { Group, NAMES } from "../replica/harness.ts";
import { tokenEntryOf } from "../support/tokens.ts";

type Transport = ReturnType<RouterOptions["transport"]>;

export const hashOf = (secret: string): string => createHash("sha256").update(secret).digest("hex");
/** The default entries of TROIKA_TOKENS. Each token's secret is the same as its name. */
export const CONFIGURED_TOKENS = [
  tokenEntryOf("root", "operator"),
  tokenEntryOf("alone", "submitter"),
  tokenEntryOf("moved", "submitter"),
  tokenEntryOf("limited", "submitter", ["merkle"]),
];
export const EVENT = { event: { Critical: { Noted: {} } } };
const FOREVER_MS = 1e9;
let routers = 0;

export interface ParsedResponse {
  readonly status: number;
  readonly body: Record<string, unknown>;
}

export class Site {
  readonly group: Group;
  /** Every call that a router has made to a replica. */
  readonly calls: { readonly to: string; readonly path: string; readonly text: string }[] = [];
  /** Return true to block a router's calls to a replica, without affecting the links between replicas. */
  blocks: (router: string, replica: string) => boolean = () => false;
  /** The one-way latency between a router and a replica. */
  latency_ms = 1;
  variable: readonly object[] = CONFIGURED_TOKENS;
  /** Whether newly started routers act as self-hosted, and so query the other hosts' TROIKA_TOKENS. */
  isSelfHosted = false;
  readonly #isolated = new Set<string>();
  readonly #off = new Set<string>();
  readonly #routers = new Map<string, Record<string, unknown>>();

  private constructor(group: Group) {
    this.group = group;
    const { platform } = group;
    platform.fate = ({ from, to }) =>
      this.links(from.name, to) ? "arrives" : this.#off.has(to) ? "lost" : "kept";
    platform.latencyOfAnswer = (call) => (this.links(call.from.name, call.to) ? 1 : FOREVER_MS);
  }

  static async start(seed = 1, variables: Record<string, string> = {}): Promise<Site> {
    return new Site(await Group.founded({ seed, variables: { PROFILE: "cloudflare", ...variables } }));
  }

  links(one: string, other: string): boolean {
    if (this.#off.has(one) || this.#off.has(other)) return false;
    return one === other || !(this.#isolated.has(one) || this.#isolated.has(other));
  }

  isolate(name: string): void {
    this.#isolated.add(name);
  }

  /**
   * Crashes a host. Its replica loses its memory and unflushed writes, and its router loses its token cache.
   */
  crash(name: string): void {
    const instance = this.group.platform.instance(name);
    instance.destroy();
    instance.disk.lose();
    this.restartRouter(name);
  }

  restartRouter(name: string): void {
    this.#routers.delete(name);
  }

  switchOff(name: string): void {
    this.crash(name);
    this.#off.add(name);
  }

  switchOn(name: string): void {
    this.#off.delete(name);
  }

  heal(): void {
    this.#off.clear();
    this.#isolated.clear();
  }

  /** Wipes every replica's storage, so that they bootstrap a new cluster. The routers keep running. */
  async foundAnew(): Promise<void> {
    this.heal();
    for (const name of NAMES) this.group.platform.wipe(name);
    Object.assign(this.group.seen, { term: 0, leader: undefined, commit: 0 });
    for (const name of NAMES)
      await this.group.time.outcome(this.group.call(name, "/observe", { what: "leadership" }));
    await this.group.time.until("a new leader", 30_000, () => this.group.seen.commit > 0);
  }

  fetch(host: string, secret: string, path: string, init: RequestInit = {}): Promise<Response> {
    // Routers in one process share their caches by cluster ID, so give each a unique ID to isolate them.
    const env = this.#routers.get(host) ?? {
      PROFILE: "cloudflare",
      CLUSTER_ID: `router-${++routers}`,
      TROIKA_TOKENS: JSON.stringify(this.variable),
      ...(this.isSelfHosted && { HOST_REPLICA: host }),
    };
    this.#routers.set(host, env);
    const headers = { ...init.headers, authorization: `Bearer ${secret}` };
    const request = new Request(`https://troika.example${path}`, { ...init, headers });
    return route(request, {
      env,
      pages: { viewer: "", dashboard: {} },
      transport: () => this.#transport(host),
    });
  }

  /**
   * Sends a request to the host's router, and parses the response.
   *
   * @param request The method and path, such as "GET /status".
   */
  async send(host: string, secret: string, request: string, body?: unknown): Promise<ParsedResponse> {
    const [method = "", path = ""] = request.split(" ");
    const sent = body === undefined ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) };
    const response = await this.fetch(host, secret, path, { method, ...sent });
    const text = await response.text();
    return {
      status: response.status,
      body:
        response.headers.get("content-type")?.includes("ndjson") || !text.startsWith("{")
          ? { text }
          : JSON.parse(text),
    };
  }

  /** Like `send`, but advances virtual time until the response arrives. */
  ask(...request: Parameters<Site["send"]>): Promise<ParsedResponse> {
    return this.group.time.outcome(this.send(...request), 60_000);
  }

  #transport(host: string): Transport {
    const { platform, time } = this.group;
    const travel = (to: string) =>
      new Promise<void>((resolve, reject) =>
        time.arrive(this.latency_ms, "network", () => {
          if (this.links(host, to) && !this.blocks(host, to)) resolve();
          else if (this.#off.has(to)) reject(new Error(`${to} refuses the connection`));
        }),
      );
    const call = async <Value>(to: string, path: string, text: string, run: () => Promise<Value>) => {
      this.calls.push({ to, path, text });
      await travel(to);
      const value = await run();
      await travel(to);
      return value;
    };
    return {
      ask: (to, path, text) => call(to, path, text, () => platform.ask(to, path, text)) as never,
      stream: (to, path, text) => call(to, path, text, () => platform.fetch(to, path, text)),
      open: (to, path) => call(to, path, "", () => platform.fetch(to, path, "")),
    };
  }
}
