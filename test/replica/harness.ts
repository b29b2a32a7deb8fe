/**
 * Runs a whole cluster in the test process. The replicas are the real Durable Object class, backed by SQLite
 * and running in virtual time. Two modules are replaced (see stand-ins/aliases.ts).
 *
 * Tests can check which messages a replica sends, in what order and in which event, and what it has written
 * by then. Message loss, delays, stalls and superseded instances are precisely controlled and reproducible.
 *
 * These tests can't show that workerd behaves as platform.ts assumes, that real storage is durable, or what
 * anything costs. The tests in test/cluster run on real workerd.
 */

import { vi } from "vitest";
import type { LogEntry, PeerMessage } from "../../src/protocol/codec.ts";
import type { Declined, Fault, Pull, ReplicaResponse } from "../../src/protocol/rpc.ts";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import type { Engine, EngineOptions } from "../../src/replica/engine.ts";
import { Replica } from "../../src/replica/replica.ts";
import type { Command } from "../../src/state-machine/commands.ts";
import { RULES_VERSION } from "../../src/state-machine/rules.ts";
import { Random } from "../raft/simulation/random.ts";
import { countedBindings } from "../support/production-rules.ts";
import type { Disk, Instance } from "./platform.ts";
import { Platform } from "./platform.ts";
import { thread } from "./stand-ins/thread.ts";
import type { VirtualTime } from "./time.ts";

const CLUSTER = "troika";
export const NAMES = ["coordinator-1", "coordinator-2", "coordinator-3"] as const;

export interface GroupOptions {
  readonly seed?: number;
  readonly flush_ms?: number;
  /** Settings, as they would appear in `wrangler.toml`. */
  readonly variables?: Readonly<Record<string, string>>;
  /** Gives each instance of a replica the same `env`, as the platform does until its process restarts. */
  readonly keepsIsolates?: boolean;
  /** Set this if the test makes replicas diverge on purpose. Otherwise, divergence fails the test. */
  readonly statesDiffer?: boolean;
  /** Whether the replicas share a thread, as in a local cluster. On Cloudflare, each has its own. */
  readonly sharedThread?: boolean;
  /** Also emulates the limits that exist only on Cloudflare. See platform.ts. */
  readonly production?: boolean;
  readonly round_trip_ms?: number;
  /**
   * Configures each replica as if it ran on its own self-hosted machine. They still communicate through
   * stubs.
   */
  readonly onHosts?: boolean;
  /** The array to which the replicas' log lines are added. */
  readonly logs?: string[];
  /** Called when a replica starts an engine. */
  readonly started?: (engine: Engine, instance: Instance) => void;
  /** Called when an engine has applied an entry. */
  readonly applied?: (entry: LogEntry, engine: Engine, instance: Instance) => void;
}

class ObservedReplica extends Replica {
  /** Set right after construction, which is before any engine starts. */
  observer: { readonly options: GroupOptions; readonly instance: Instance } | undefined;

  protected override createEngine(given: EngineOptions): Engine {
    if (this.observer === undefined) throw new Error("an engine was started in the constructor");
    const { options, instance } = this.observer;
    const engine: Engine = super.createEngine({
      ...given,
      applied: (entry) => options.applied?.(entry, engine, instance),
    });
    options.started?.(engine, instance);
    return engine;
  }
}

/** A command without its version and ID, which the harness adds. */
export type Body = Command extends infer Known
  ? Known extends Command
    ? Omit<Known, "v" | "id">
    : never
  : never;

export const EVENT = { type: "append-event", kind: "noted", body: '{"a":1}' } as const satisfies Body;

export function submission(number: number): Body {
  return {
    type: "submit-task",
    task: {
      task_id: `task-${number}`,
      circuit: "merkle",
      circuit_type: "merkle_proof",
      input: { text: "x".repeat(200) },
      input_bytes: 200,
      blinding: "1",
      content_hash: `content-${number}`,
      public_inputs: ["1", "2", "3"],
      priority: 0,
      max_attempts: 4,
    },
  };
}

/** The cluster's state, as inferred by passively observing its Raft messages. */
interface Seen {
  /** The highest term of any message except pre-vote requests. */
  term: number;
  /** The leader of `term`. */
  leader: string | undefined;
  /** The commit index that `leader` last announced. */
  commit: number;
  conflicts: number;
}

export class Group {
  readonly platform: Platform;
  readonly time: VirtualTime;
  readonly random: Random;
  readonly seen: Seen = { term: 0, leader: undefined, commit: 0, conflicts: 0 };
  readonly logs: string[];
  readonly #statesDiffer: boolean;
  #commands = 0;

  constructor(options: GroupOptions = {}) {
    const { seed = 1, flush_ms = 2, variables = {}, statesDiffer = false, sharedThread = false } = options;
    thread.isShared = sharedThread;
    const random = new Random(seed);
    this.random = random;
    this.logs = options.logs ?? [];
    this.#statesDiffer = statesDiffer;
    const envs = new Map<string, object>();
    this.platform = new Platform({
      cluster: CLUSTER,
      flush_ms,
      production: options.production ?? false,
      create: (ctx, REPLICA, REPLICA_2, instance) => {
        const env = (options.keepsIsolates && envs.get(instance.name)) || {};
        envs.set(instance.name, env);
        Object.assign(env, {
          CLUSTER_ID: CLUSTER,
          REPLICAS: "3",
          FAULTS: "on",
          ...(options.onHosts && {
            HOST_REPLICA: ctx.id.name?.split("/").at(-1),
            PEERS: NAMES.map((name) => `${name}=REPLICA`).join(","),
          }),
          ...variables,
          ...(options.production && countedBindings(variables, (call) => instance.connections.use(call))),
          REPLICA,
          REPLICA_2,
        });
        const replica = new ObservedReplica(ctx, env as never);
        replica.observer = { options, instance };
        return replica;
      },
    });
    this.time = this.platform.time;
    this.platform.countsDepth = options.onHosts !== true;
    this.platform.latency = () => (options.round_trip_ms ?? 2) / 2;
    vi.spyOn(Math, "random").mockImplementation(random.next);
    vi.spyOn(console, "log").mockImplementation((line: string) => void this.logs.push(line));
    this.platform.watch = (call) => {
      for (const message of call.messages) this.#see(call.from.name, message);
    };
    this.platform.watchAnswer = (call, messages) => {
      for (const message of messages) this.#see(call.to, message);
    };
  }

  /** Bootstraps a cluster, and waits until its leader has committed an entry. */
  static async founded(options: GroupOptions = {}): Promise<Group> {
    const group = new Group(options);
    for (const name of NAMES) await group.time.outcome(group.call(name, "/observe", { what: "leadership" }));
    await group.time.until("a first leader", 30_000, () => group.seen.commit > 0);
    await group.time.pass(300);
    return group;
  }

  release(): void {
    this.time.release();
    const differences = this.logs.filter((line) => line.includes("state: "));
    if (differences.length > 0 && !this.#statesDiffer) throw new Error(differences.join("\n"));
  }

  get leader(): string {
    const { leader, term } = this.seen;
    if (leader === undefined) throw new Error(`term ${term} has no leader`);
    return leader;
  }

  get followers(): readonly [string, string] {
    const [one, other] = NAMES.filter((name) => name !== this.leader);
    if (one === undefined || other === undefined) throw new Error("a group has three replicas");
    return [one, other];
  }

  /** Calls a replica as the router would, and parses the response. */
  async call<Result>(name: string, path: string, body: unknown): Promise<Result> {
    const text = await this.platform.ask(name, path, JSON.stringify(body));
    if (text === undefined) throw new Error(`${name} does not hear its peers`);
    return JSON.parse(text) as Result;
  }

  commandOf(body: Body | Record<string, unknown>, id: string): object {
    return { v: RULES_VERSION, id, ...body };
  }

  async propose(body: Body | Record<string, unknown>): Promise<ProposeResponse> {
    const command = this.commandOf(body, `command-${++this.#commands}`);
    return this.call(this.leader, "/propose", { command });
  }

  /**
   * Proposes a command, and advances time until the response arrives. Throws unless the command was applied.
   */
  async apply(body: Body): Promise<Extract<ProposeResponse, { type: "applied" }>> {
    const response = await this.time.outcome(this.propose(body));
    if (response.type !== "applied") throw new Error(`${body.type}: ${JSON.stringify(response)}`);
    return response;
  }

  pull(pull: Omit<Pull, "command_id">): Promise<ProposeResponse> {
    return this.call(this.leader, "/pull", { command_id: `pull-${++this.#commands}`, ...pull });
  }

  /** Performs a linearizable read at a replica. The response's `applied_index` shows which state it saw. */
  read(name: string): Promise<ReplicaResponse | Declined> {
    return this.call(name, "/read", { query: { type: "workers", limit: 1 }, consistency: "linearizable" });
  }

  fault(name: string, action: Fault["action"], degree: Omit<Fault, "action"> = {}): Promise<ReplicaResponse> {
    return this.time.outcome(this.call(name, "/fault", { action, ...degree }));
  }

  /**
   * Fast-forwards a self-hosted cluster. While it is idle, we skip ahead to the next alarm instead of
   * simulating its periodic link checks.
   */
  async passQuickly(ms: number): Promise<void> {
    const { time, platform } = this;
    const end = time.now + ms;
    while (time.now < end) {
      const before = platform.invocations.length;
      await time.pass(Math.min(5_000, end - time.now));
      if (platform.invocations.slice(before).some(({ path }) => path !== "/peer/rouse")) continue;
      const alarms = NAMES.map(
        (name) => (platform.instance(name).disk.alarm ?? Infinity) - (time.ahead.get(name) ?? 0),
      );
      time.skip(Math.max(0, Math.min(end, ...alarms) - 5_000 - time.now));
    }
  }

  /**
   * Starts `clients` concurrent clients that each propose one command after another. Returns a function that
   * stops them.
   */
  load(clients: number, answered: (response: ProposeResponse) => void = () => {}): () => void {
    let going = true;
    const client = async () => {
      while (going) {
        // Time out as the router does, because a destroyed instance never responds.
        const response = await Promise.race([
          this.propose(EVENT).catch((): ProposeResponse => ({ type: "stopped" })),
          new Promise<ProposeResponse>((resolve) => setTimeout(() => resolve({ type: "stopped" }), 1_000)),
        ]);
        answered(response);
        // Like the router, retry after a delay, possibly at another replica.
        if (response.type !== "applied") await new Promise((resolve) => setTimeout(resolve, 5));
      }
    };
    for (let at = 0; at < clients; at++) setTimeout(() => void client(), at % 10);
    return () => {
      going = false;
    };
  }

  #see(from: string, message: PeerMessage): void {
    const { seen } = this;
    if (!("term" in message) || message.type.startsWith("pre-vote")) return;
    if (message.term > seen.term) Object.assign(seen, { term: message.term, leader: undefined, commit: 0 });
    if (message.type === "append-response" && message.outcome.type === "conflict") seen.conflicts++;
    if (message.term < seen.term || (message.type !== "heartbeat" && message.type !== "append-request"))
      return;
    seen.leader = from;
    if (message.commit > 0) seen.commit = message.commit;
  }
}

/**
 * Returns the rows of a replica's log with their sizes in bytes, oldest first. Compacted rows are excluded.
 */
export function rowsOf(disk: Disk): readonly { first: number; last: number; bytes: number }[] {
  const start = "SELECT json_extract(body, '$.\"index\"') FROM state WHERE key = 'log_start'";
  const query = `SELECT first, last, length(CAST(body AS BLOB)) AS bytes FROM log WHERE last > ifnull((${start}), 0) ORDER BY first`;
  return disk.exec(query, []).rows as { first: number; last: number; bytes: number }[];
}
