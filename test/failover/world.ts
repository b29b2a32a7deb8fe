/**
 * Runs real replicas, routers and clients in virtual time over a simulated network. A partition ("cut")
 * silently drops packets, so the waiting side has to detect it. Connections are reset only when a process is
 * killed.
 */
import { type RouterOptions, route } from "../../src/router/router.ts";
import { Group, NAMES } from "../replica/harness.ts";
import { Connections } from "../support/production-rules.ts";
import type { Cell } from "./cells.ts";
import type { Stage } from "./guarantees.ts";
import { ClientSocket, type ServerSocket, stubNodeTimers } from "./sockets.ts";

type Transport = ReturnType<RouterOptions["transport"]>;

/** The names of replicas that an operator may add. They have no router. */
export const [LEARNER, NEWCOMER] = ["coordinator-4", "coordinator-5"];

const CLIENT = "client";
/** The simulated network's name for Cloudflare's routers, which keep running when a replica fails. */
const EDGE = "edge";
const LATENCY_MS = 1;
const FOREVER_MS = 1e9;
/** Cloudflare resets an object whose write takes this long. */
const STORAGE_RESET_MS = 30_000;
let routers = 0;

/** A connection that `from` has opened to `to`. */
interface Connection {
  /** Runs `arrive` at the other end, unless the packet is lost. */
  carry(arrive: () => void): void;
  /** Delivers the promise's outcome across the connection. Rejects if the connection is reset. */
  bring<Value>(value: Promise<Value>): Promise<Value>;
  onReset(run: () => void): () => void;
}

export class World {
  readonly group: Group;
  readonly onHosts: boolean;
  /** Whether each request reaches a fresh router that doesn't know the leader. */
  newRouters = false;
  /** Whether sockets can be opened. */
  upgrades = true;
  /** The peak number of open or queued replica calls for a single request. Tracked only on Cloudflare. */
  peakCallsPerRequest = 0;
  readonly #variables: Readonly<Record<string, string>>;
  readonly #routers = new Map<string, Record<string, unknown>>();
  readonly #resets = new Set<{ readonly ends: readonly string[]; readonly run: () => void }>();
  readonly #replicaOf = new WeakMap<object, { readonly name: string; readonly connection: Connection }>();
  #failed: { readonly victim: string; readonly fault: Cell["fault"] } | undefined;

  private constructor(group: Group, onHosts: boolean, variables: Readonly<Record<string, string>>) {
    this.group = group;
    this.onHosts = onHosts;
    this.#variables = variables;
    stubNodeTimers();
    ClientSocket.connect = (url, socket) => void this.#connect(url, socket);
    const { platform } = group;
    platform.fate = ({ from, to }) =>
      this.#refuses(to) ? "lost" : this.#loses(from.name, to) ? "kept" : "arrives";
    platform.latencyOfAnswer = (call) =>
      this.#loses(call.from.name, call.to) ? FOREVER_MS : platform.latency(call);
  }

  static async start(profile: Cell["profile"], given: Readonly<Record<string, string>>): Promise<World> {
    const onHosts = profile === "balanced";
    const PEERS = [...NAMES, LEARNER, NEWCOMER].map((name) => `${name}=REPLICA`).join(",");
    const variables = { ...given, PROFILE: profile, ...(onHosts && { PEERS }) };
    const rules = onHosts ? { onHosts } : { production: true, round_trip_ms: 20, flush_ms: 30 };
    return new World(await Group.founded({ variables, ...rules }), onHosts, variables);
  }

  /** Returns the URL of the router on the given replica's host. */
  urlOf(name: string): string {
    return `http://localhost:${this.onHosts ? 1 + NAMES.indexOf(name as never) : 4}`;
  }

  fail(victim: string, fault: Cell["fault"]): void {
    const { platform, time } = this.group;
    if (fault === "storage hangs") {
      const began = time.now;
      platform.flushLate_ms = ({ name }) => {
        if (name !== victim) return 0;
        // A host's process is single-threaded, so a hanging write freezes all of it.
        if (this.onHosts) this.fail(victim, "frozen");
        return STORAGE_RESET_MS;
      };
      platform.failFlush = ({ name }) => {
        if (name !== victim || this.onHosts || time.now - began < STORAGE_RESET_MS) return false;
        this.#end(victim);
        return true;
      };
      return;
    }
    // On Cloudflare, a kill isn't a lasting fault, because the next call restarts the object.
    if (fault !== "killed" || this.onHosts) this.#failed = { victim, fault };
    if (fault === "killed") this.#end(victim);
    if (fault === "frozen" || this.#refuses(victim)) time.stall(FOREVER_MS, victim);
  }

  /**
   * Adapts this world to the `Stage` interface that scenarios use. `follower` is the replica that downloads a
   * snapshot.
   */
  stageFor({ state }: Pick<Cell, "state">, follower: string): Stage {
    // In the busy state, simulate a proxy without WebSocket support, so that the pool falls back to long
    // polling.
    this.upgrades = state !== "busy";
    return {
      fetch: this.fetch,
      urlOf: (name) => this.urlOf(name),
      fail: (victim, fault) => this.fail(victim, fault),
      restart: () => this.restart(),
      snapshotBytes: 0,
      snapshotBegun: () =>
        new Promise((resolve) => {
          this.group.platform.watch = ({ from, path }) =>
            from.name === follower && path === "/peer/transfer" && resolve();
        }),
    };
  }

  /** Kills all processes, and starts them again. */
  restart(): void {
    for (const name of [...NAMES, LEARNER]) this.#end(name);
    this.#routers.clear();
  }

  readonly fetch: typeof fetch = async (url, init = {}) => {
    const host = this.#hostOf(String(url));
    const connection = this.#open(CLIENT, host);
    const { signal, ...rest } = init;
    const response = connection
      .bring(Promise.resolve())
      .then(() => connection.bring(this.#route(host, new Request(url, rest))));
    return this.#streamed(await untilAborted(response, signal), connection, signal);
  };

  #hostOf(url: string): string {
    return NAMES[Number(new URL(url).port) - 1] ?? EDGE;
  }

  #end(name: string): void {
    const { platform } = this.group;
    const instance = platform.instance(name);
    instance.destroy();
    instance.disk.lose();
    platform.accepted.delete(name);
    for (const reset of [...this.#resets])
      if (reset.ends.includes(name) && this.#resets.delete(reset)) reset.run();
  }

  #refuses(to: string): boolean {
    return this.#failed?.fault === "killed" && this.#failed.victim === to;
  }

  /** Whether the packets of a connection from `from` to `to` are lost, in both directions. */
  #loses(from: string, to: string): boolean {
    if (this.#failed === undefined) return false;
    const { victim, fault } = this.#failed;
    if (from !== victim && to !== victim) return false;
    if (fault === "killed") return from === victim;
    if (fault === "frozen") return true;
    if (from === to) return false;
    if (fault === "cut from all") return true;
    if (from === CLIENT || from === EDGE) return false;
    return fault === "cut from replicas" || (fault === "cut outgoing" ? from : to) === victim;
  }

  #open(from: string, to: string): Connection {
    // Packets aren't delivered to a stalled replica. A killed replica's machine must still reset connections,
    // so we schedule those packets on "network" instead.
    const carry = (arrive: () => void): void =>
      this.group.time.arrive(
        LATENCY_MS,
        this.#refuses(to) ? "network" : to,
        () => this.#loses(from, to) || arrive(),
      );
    const onReset = (run: () => void) => {
      const reset = { ends: [from, to], run };
      this.#resets.add(reset);
      return () => void this.#resets.delete(reset);
    };
    const bring = <Value>(value: Promise<Value>) =>
      new Promise<Value>((resolve, reject) => {
        const reset = () => carry(() => reject(new TypeError(`the connection to ${to} was reset`)));
        const forget = onReset(reset);
        const settle = (done: () => void) =>
          carry(() => {
            forget();
            if (this.#refuses(to)) reset();
            else done();
          });
        value.then(
          (given) => settle(() => resolve(given)),
          (error) => settle(() => reject(error)),
        );
      });
    return { carry, bring, onReset };
  }

  /**
   * Sends each chunk of an event stream over the simulated connection. Other bodies arrive together with
   * their headers.
   */
  #streamed(
    response: Response,
    connection: Connection,
    signal?: AbortSignal | null,
    ended = () => {},
  ): Response {
    if (response.headers.get("content-type") !== "text/event-stream" || response.body === null) {
      ended();
      return response;
    }
    const reader = response.body.getReader();
    const body = new ReadableStream({
      async pull(controller) {
        const { done, value } = await untilAborted(connection.bring(reader.read()), signal);
        if (done) ended();
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel: () => connection.carry(() => void reader.cancel().then(ended, ended)),
    });
    return new Response(body, response);
  }

  #route(host: string, request: Request): Promise<Response> {
    // Routers in one process share their caches by cluster ID, so give each a unique ID to isolate them.
    const env = (this.newRouters ? undefined : this.#routers.get(host)) ?? {
      ...this.#variables,
      CLUSTER_ID: `router-${++routers}`,
      ...(this.onHosts && {
        HOST_REPLICA: host,
        PEERS: NAMES.map((name) => `${name}=https://localhost:${1 + NAMES.indexOf(name)}`).join(","),
      }),
    };
    this.#routers.set(host, env);
    return route(request, {
      env,
      pages: { viewer: "", dashboard: {} },
      transport: () => this.#transport(host),
    });
  }

  #transport(host: string): Transport {
    const { platform } = this.group;
    // Each request has its own transport, so this models Cloudflare's per-request connection limit.
    const connections = new Connections();
    const call = <Value>(connection: Connection, run: () => Promise<Value>, signal?: AbortSignal) => {
      const travel = async () => {
        await connection.bring(Promise.resolve());
        return connection.bring(run());
      };
      if (this.onHosts) return untilAborted(travel(), signal);
      this.peakCallsPerRequest = Math.max(this.peakCallsPerRequest, connections.open + 1);
      return untilAborted(connections.use(travel, signal), signal);
    };
    return {
      ask: (name, path, text) => call(this.#open(host, name), () => platform.ask(name, path, text)) as never,
      stream: async (name, path, text, signal) => {
        const connection = this.#open(host, name);
        const response = await call(connection, () => platform.fetch(name, path, text), signal);
        // An open stream prevents the Durable Object from being evicted.
        const instance = platform.instance(name);
        instance.pending++;
        return this.#streamed(response, connection, signal, () => void instance.pending--);
      },
      open: async (name, path, signal) => {
        const connection = this.#open(host, name);
        const response = await call(connection, () => platform.fetch(name, path, ""), signal);
        this.#replicaOf.set(response, { name, connection });
        return response;
      },
    };
  }

  async #connect(url: string, client: ClientSocket): Promise<void> {
    const headers = this.upgrades ? { upgrade: "websocket" } : {};
    const response = await this.fetch(url.replace("ws", "http"), { headers }).catch(() => undefined);
    const behind = response && this.#replicaOf.get(response);
    if (behind === undefined) return client.receive(undefined);
    const { platform } = this.group;
    const { name, connection: inner } = behind;
    const outer = this.#open(CLIENT, this.#hostOf(url));
    const server = (response as unknown as { webSocket: ServerSocket }).webSocket;
    const toClient = (text: string | undefined) => inner.carry(() => outer.carry(() => client.receive(text)));
    const closed = () => {
      if (server.readyState !== 1 || this.#refuses(name)) return;
      server.readyState = 3;
      if (platform.accepted.get(name)?.includes(server as never))
        platform.socketClosed(name, server as never).catch(() => {});
    };
    // The output gate delays messages until writes are flushed. The platform's automatic replies to pings
    // bypass it.
    server.toClient = (text) =>
      void platform.instance(name).flushed.then(
        () => toClient(text),
        () => {},
      );
    client.toServer = (text) =>
      outer.carry(() =>
        inner.carry(() => {
          if (text === undefined) return closed();
          server.pinged_at = new Date(Date.now());
          toClient("pong");
        }),
      );
    inner.onReset(() => {
      outer.carry(() => client.receive(undefined));
      this.group.time.arrive(LATENCY_MS, "network", closed);
    });
    if (client.closed) return client.toServer(undefined);
    client.dispatchEvent(new Event("open"));
    for (const text of server.early) toClient(text);
  }
}

function untilAborted<Value>(
  promise: Promise<Value>,
  signal: AbortSignal | null | undefined,
): Promise<Value> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal?.reason);
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
    promise.then(resolve, reject).finally(() => signal?.removeEventListener("abort", abort));
  });
}
