/**
 * The platform's rules, as far as they decide what a replica may promise, for objects that run in this process.
 *
 * - **Output gate.** Answers and calls that follow a write wait until it is flushed.
 * - **Stale instances.** After {@link Platform.supersede} a new instance gets the events; the old one goes on in what
 *   it had begun, until it touches storage: that destroys it.
 * - **Invocations.** Everything that an event starts, including timers and their calls, belongs to its invocation.
 * - **Stubs.** Calls on one stub arrive in the order in which they were made; a stub that threw stays broken.
 * - **Call depth.** A call is one deeper than the newest event of its object, or than the stub's first call, up to 16.
 * - **With `production`:** six waiting connections, hibernation, and a clock that does not pass the next timer.
 *
 * Storage is SQLite in memory and outlives its instances. What an instance that is destroyed had written stays, unless
 * a {@link Platform.strike} ends it: then what was not flushed may be lost, all of it, as when a process is killed.
 * That the platform keeps its promise about what was flushed is not what is tested here.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import type { PeerAnswer, PeerBody, PeerMessage } from "../../src/protocol/codec.ts";
import { ANSWER_HEADER } from "../../src/replica/peers/transport.ts";
import {
  abortable,
  CALL_DEPTH_MAX,
  Connections,
  type DepthRule,
  depthError,
  HIBERNATE_AFTER_MS,
  overloadedError,
} from "../support/production-rules.ts";
import { stepping } from "../support/steps.ts";
import { VirtualTime } from "./time.ts";

export interface Durable {
  ask(path: string, text: string): Promise<string | undefined>;
  fetch(request: Request): Promise<Response>;
  alarm?(): Promise<void>;
  webSocketClose?(socket: WebSocket): void | Promise<void>;
}

/** An incoming event and everything that it caused. */
export interface Invocation {
  readonly instance: Instance;
  readonly path: string;
  /** How many calls led to this one, through all objects. */
  readonly depth: number;
  subrequests: number;
}

/** The fate of a call: it arrives, it is lost, or the test holds it and decides later. */
export type Fate = "arrives" | "lost" | "kept" | "overloaded";

/** Ends the names of instances in the other script. */
export const ELSEWHERE = "@elsewhere";

/** What the platform takes in one row. */
const ROW_BYTES_MAX = 2_000_000;

export class Disk {
  readonly database: DatabaseSync;
  /** At most one; it outlives instances like all that is stored. */
  alarm: number | undefined;
  /** Whether what is written counts only once it is flushed; if not, at once. */
  readonly #gated: boolean;
  readonly #statements = new Map<string, { readonly statement: StatementSync; readonly reads: boolean }>();
  #unflushed = false;
  #depth = 0;
  #losing = false;

  constructor(gated = false, path = ":memory:") {
    this.#gated = gated;
    this.database = new DatabaseSync(path);
  }

  exec(query: string, bindings: readonly SqlValue[]): { rows: unknown[]; changes: number } {
    if (!query.startsWith("SELECT")) this.#begin();
    for (const value of bindings)
      if (
        typeof value === "string" &&
        3 * value.length > ROW_BYTES_MAX &&
        Buffer.byteLength(value) > ROW_BYTES_MAX
      )
        throw new Error(`string or blob too big: SQLITE_TOOBIG (${Buffer.byteLength(value)} bytes)`);
    const { statement, reads } = this.#prepared(query);
    if (reads) return { rows: statement.all(...bindings), changes: 0 };
    return { rows: [], changes: Number(statement.run(...bindings).changes) };
  }

  #prepared(query: string) {
    let prepared = this.#statements.get(query);
    if (!prepared) {
      const statement = this.database.prepare(query);
      prepared = { statement, reads: statement.columns().length > 0 };
      this.#statements.set(query, prepared);
    }
    return prepared;
  }

  /** The size of the pages that are in use, which is what the platform counts. */
  get bytes(): number {
    const pragma = (name: string): number =>
      Number(Object.values(this.#prepared(`PRAGMA ${name}`).statement.get() ?? {})[0]);
    return (pragma("page_count") - pragma("freelist_count")) * pragma("page_size");
  }

  transaction<Result>(work: () => Result): Result {
    this.#begin();
    const name = `level_${this.#depth++}`;
    this.database.exec(`SAVEPOINT ${name}`);
    try {
      const result = work();
      this.database.exec(`RELEASE ${name}`);
      return result;
    } catch (error) {
      this.database.exec(`ROLLBACK TO ${name}`);
      this.database.exec(`RELEASE ${name}`);
      throw error;
    } finally {
      this.#depth--;
      if (this.#losing) this.lose();
    }
  }

  /** Makes everything durable that was written so far. */
  flush(): void {
    if (!this.#unflushed || this.#depth > 0) return;
    this.database.exec("COMMIT");
    this.#unflushed = false;
  }

  /** What was not flushed is gone. */
  lose(): void {
    this.#losing = this.#depth > 0;
    if (this.#losing || !this.#unflushed) return;
    this.database.exec("ROLLBACK");
    this.#unflushed = false;
  }

  #begin(): void {
    if (!this.#gated || this.#unflushed) return;
    this.database.exec("BEGIN");
    this.#unflushed = true;
  }
}

/** A disk as a replica's storage, without a gate: for tests of the storage alone. */
export function storageOn(disk: Disk, touched: (write: boolean) => void = () => {}): DurableObjectStorage {
  return {
    sql: {
      exec<Row>(query: string, ...bindings: readonly SqlValue[]): SqlCursor<Row> {
        touched(!query.startsWith("SELECT"));
        const { rows, changes } = disk.exec(query, bindings);
        const typed = rows as Row[];
        return {
          rowsWritten: changes,
          toArray: () => typed,
          [Symbol.iterator]: () => typed[Symbol.iterator](),
        };
      },
      get databaseSize() {
        return disk.bytes;
      },
    },
    transactionSync: (work) => disk.transaction(work),
    sync: () => Promise.resolve(),
    setAlarm: async () => {},
    deleteAlarm: async () => {},
    deleteAll: async () => {
      const { rows } = disk.exec("SELECT name FROM sqlite_master WHERE type = 'table'", []);
      for (const { name } of rows as { name: string }[]) disk.exec(`DROP TABLE "${name}"`, []);
    },
  };
}

/** One life of an object. */
export class Instance {
  readonly name: string;
  readonly disk: Disk;
  readonly #platform: Platform;
  /** When the writes so far are flushed, and whether they will be. */
  #flush: { readonly writtenAt: number; readonly done: Promise<void> } | undefined;
  /** Another instance gets the events. */
  superseded = false;
  destroyed = false;
  touches = 0;
  newest: Invocation | undefined;
  /** Events that are not answered yet. */
  pending = 0;
  activeAt = 0;
  readonly connections = new Connections();
  #object: Durable | undefined;

  constructor(platform: Platform, name: string, disk: Disk) {
    this.#platform = platform;
    this.name = name;
    this.disk = disk;
  }

  get object(): Durable {
    this.#object ??= this.#platform.create(
      {
        id: { name: `${this.#platform.cluster}/${this.name.replace(/@.*/, "")}` },
        storage: stepping(
          {
            ...storageOn(this.disk, (write) => this.#touched(write)),
            sync: () => this.flushed,
            setAlarm: async (at) => this.#setAlarm(at),
            deleteAlarm: async () => this.#setAlarm(undefined),
          },
          (step) => this.#reached(step),
        ),
        abort: () => this.destroy(),
        getWebSockets: () => [...this.#platform.sockets, ...(this.#platform.accepted.get(this.name) ?? [])],
        acceptWebSocket: (socket) => {
          const { accepted } = this.#platform;
          accepted.set(this.name, [...(accepted.get(this.name) ?? []), socket]);
        },
        setWebSocketAutoResponse: () => {},
        getWebSocketAutoResponseTimestamp: (socket: WebSocket & { pinged_at?: Date }) =>
          socket.pinged_at ?? null,
      },
      this.#platform.namespaceOf(this),
      this.#platform.namespaceOf(this, ELSEWHERE),
    );
    return this.#object;
  }

  /** Whether something written is not flushed yet. */
  get flushing(): boolean {
    return this.#flush !== undefined;
  }

  #setAlarm(at: number | undefined): void {
    this.#touched(true);
    const { disk, name } = this;
    const { time, flush_ms, alarmLate_ms } = this.#platform;
    disk.alarm = at;
    if (at === undefined) return;
    const left_ms = (): number => at - time.now - (time.ahead.get(name) ?? 0);
    const ring = (): void => {
      if (disk.alarm !== at) return;
      // The clock was set back meanwhile.
      if (left_ms() > 0) time.arrive(left_ms(), name, ring);
      else {
        disk.alarm = undefined;
        void this.#platform.alarm(name);
      }
    };
    time.arrive(Math.max(flush_ms, left_ms()) + alarmLate_ms, name, ring);
  }

  get flushed(): Promise<void> {
    return this.#flush?.done ?? Promise.resolve();
  }

  destroy(): void {
    this.destroyed = true;
  }

  #reached(step: string): void {
    const end = this.destroyed || this.superseded ? undefined : this.#platform.strike(this, step);
    if (end === undefined) return;
    if (end === "killed") this.#platform.kill();
    else this.destroy();
    if (end === "aborted, unflushed") this.disk.lose();
    throw new Error(`${this.name}: ${end} at: ${step}`);
  }

  #touched(write: boolean): void {
    if (this.destroyed || this.superseded) {
      this.destroy();
      throw new Error(`${this.name}: another instance has taken over`);
    }
    this.touches++;
    if (write) this.#written();
  }

  #written(): void {
    const { time, flush_ms } = this.#platform;
    if (this.#flush?.writtenAt === time.now) return;
    const done = new Promise<void>((resolve, reject) => {
      time.arrive(flush_ms + this.#platform.flushLate_ms(this), this.name, () => {
        if (this.#flush === flush) this.#flush = undefined;
        if (!this.#platform.failFlush(this)) {
          this.disk.flush();
          return resolve();
        }
        reject(new Error(`${this.name}: the flush failed`));
      });
    });
    // A failed flush ends the instance, whether or not a caller waits for it.
    done.catch(() => this.destroy());
    const flush = { writtenAt: time.now, done };
    this.#flush = flush;
  }
}

/** A call from one object to another. */
export class Call {
  /** Aborted when the caller has given up. */
  signal: AbortSignal | undefined;
  readonly from: Instance;
  readonly to: string;
  readonly path: string;
  readonly text: string;
  /** Whether it was made while something that the caller wrote before was not yet flushed. */
  readonly behindWrite: boolean;
  readonly #platform: Platform;
  readonly #receive: () => Promise<string | undefined>;
  readonly #answered = Promise.withResolvers<string | undefined>();
  #answer: Promise<string | undefined> | undefined;

  /** @param receive the object that is called takes it, and gives its answer */
  constructor(
    platform: Platform,
    from: Instance,
    to: string,
    path: string,
    text: string,
    receive: () => Promise<string | undefined>,
  ) {
    this.#platform = platform;
    this.#receive = receive;
    this.from = from;
    this.to = to;
    this.path = path;
    this.text = text;
    this.behindWrite = from.flushing;
    // It may be lost after the caller has given up.
    this.#answered.promise.catch(() => {});
  }

  get messages(): readonly PeerMessage[] {
    return this.path === "/peer" ? (JSON.parse(this.text) as PeerBody).messages : [];
  }

  carries(type: PeerMessage["type"]): boolean {
    return this.path === "/peer" && this.text.includes(`"type":"${type}"`);
  }

  get outcome(): Promise<string | undefined> {
    return this.#answered.promise;
  }

  /** It arrives now; resolves when the answer is ready to leave. */
  async deliver(): Promise<readonly PeerMessage[]> {
    this.#answer ??= this.#receive();
    const text = await this.#answer;
    if (this.path !== "/peer" || !text?.startsWith("{")) return [];
    const answer = JSON.parse(text) as PeerAnswer;
    return answer.type === "messages" ? answer.messages : [];
  }

  /** The answer arrives now. */
  answer(): void {
    if (!this.#answer) throw new Error(`${this.path} to ${this.to} was answered before it arrived`);
    const garbled = (text: string | undefined): string | undefined =>
      text === undefined || this.path === "/peer" ? text : this.#platform.garble(this, text);
    this.#answer.then(garbled).then(this.#answered.resolve, this.#answered.reject);
  }

  /** Another answer than its own arrives now. */
  answerWith(text: string): void {
    this.#answered.resolve(text);
  }

  lose(error = new Error(`the call of ${this.from.name} to ${this.to} was lost`)): void {
    this.#answered.reject(error);
  }
}

/** In Node, the stream of a body costs more than all that a replica does with most calls. */
function withText<Message extends Request | Response>(message: Message, text = ""): Message {
  return Object.assign(message, { text: async () => text });
}

export interface PlatformOptions {
  readonly cluster: string;
  /** @param elsewhere the same class in another script: its objects may have the same names */
  readonly create: (
    ctx: DurableObjectState,
    namespace: DurableObjectNamespace,
    elsewhere: DurableObjectNamespace,
  ) => Durable;
  readonly flush_ms: number;
  readonly production?: boolean;
}

export class Platform {
  readonly cluster: string;
  readonly flush_ms: number;
  readonly create: PlatformOptions["create"];
  readonly time: VirtualTime;
  readonly invocations: Invocation[] = [];
  readonly #production: boolean;
  depthRule: DepthRule = "newest";
  /** Calls between hosts have no depth. */
  countsDepth = true;
  depthErrors = 0;
  /** Whether a call says how deep it is. Those of older releases do not. */
  namesDepth: (from: Instance) => boolean = () => true;
  alarmLate_ms = 0;
  /** One way, in ms. */
  latency: (call: Call) => number = () => 1;
  latencyOfAnswer: (call: Call) => number = (call) => this.latency(call);
  fate: (call: Call) => Fate = () => "arrives";
  /** What becomes of the response, once the call has arrived. */
  fateOfAnswer: (call: Call) => "arrives" | "lost" = () => "arrives";
  failFlush: (instance: Instance) => boolean = () => false;
  /** How much longer than usual the disk of an instance takes. */
  flushLate_ms: (instance: Instance) => number = () => 0;
  /**
   * Whether an instance ends where it stands, in the midst of what it gives its storage: alone, with what it had
   * written or without what of it was not flushed; or with all others, whose process it is.
   */
  strike: (instance: Instance, step: string) => "aborted" | "aborted, unflushed" | "killed" | undefined =
    () => undefined;
  /** Those that every object is told to have kept from an earlier instance. */
  sockets: readonly WebSocket[] = [];
  /** The sockets that each object has accepted. They outlive its instances. */
  readonly accepted = new Map<string, readonly WebSocket[]>();
  /** What is made of a response beside the protocol on its way. */
  garble: (call: Call, text: string) => string = (_, text) => text;
  /** Sees every call when it is made, and every answer when it arrives. */
  watch: (call: Call) => void = () => {};
  watchAnswer: (call: Call, messages: readonly PeerMessage[]) => void = () => {};
  readonly kept: Call[] = [];
  readonly #current = new AsyncLocalStorage<Invocation>();
  readonly #instances = new Map<string, Instance>();

  constructor({ cluster, create, flush_ms, production = false }: PlatformOptions) {
    this.#production = production;
    this.cluster = cluster;
    this.create = create;
    this.flush_ms = flush_ms;
    this.time = new VirtualTime(() => this.#current.getStore()?.instance.name, production);
    this.#bindTimers();
  }

  /** The instance that gets the events. */
  instance(name: string): Instance {
    const known = this.#instances.get(name);
    if (known && this.#hasHibernated(known)) known.destroy();
    if (known && !known.destroyed) return known;
    const instance = new Instance(this, name, known?.disk ?? new Disk(true));
    this.#instances.set(name, instance);
    return instance;
  }

  #hasHibernated({ name, pending, activeAt, newest }: Instance): boolean {
    const isIdle =
      this.#production &&
      newest !== undefined &&
      pending === 0 &&
      this.time.now - activeAt >= HIBERNATE_AFTER_MS;
    return isIdle && this.time.nextTimer(name) === undefined;
  }

  /** A new instance takes over, and the old one, which is returned, does not know. */
  supersede(name: string): Instance {
    const old = this.instance(name);
    this.#instances.set(name, new Instance(this, name, old.disk));
    old.superseded = true;
    return old;
  }

  /** `kill -9`: every instance ends, and what was not flushed is lost. */
  kill(): void {
    for (const instance of this.#instances.values()) {
      instance.destroy();
      instance.disk.lose();
    }
  }

  /** The object's storage is gone. */
  wipe(name: string): void {
    this.instance(name).destroy();
    this.#instances.set(name, new Instance(this, name, new Disk(true)));
  }

  /** An instant that an object asked for has come. */
  async alarm(name: string): Promise<void> {
    const instance = this.instance(name);
    const invocation: Invocation = { instance, path: "alarm", depth: 0, subrequests: 0 };
    this.#entered(invocation);
    await this.#current.run(invocation, () => instance.object.alarm?.());
  }

  /** A call comes in from outside. The answer leaves when what was written before it is flushed. */
  ask(name: string, path: string, text: string, depth = 0): Promise<string | undefined> {
    return this.#event(name, path, depth, (object) => object.ask(path, text));
  }

  /** The same where the answer is a stream. */
  fetch(
    name: string,
    path: string,
    body: string,
    depth = 0,
    url = `https://replica${path}`,
  ): Promise<Response> {
    const request = withText(new Request(url, { method: "POST" }), body);
    return this.#event(name, path, depth, (object) => object.fetch(request));
  }

  /** The other side has closed a socket that the object accepted. */
  socketClosed(name: string, socket: WebSocket): Promise<void> {
    return this.#event(name, "close", 0, async (object) => object.webSocketClose?.(socket));
  }

  #entered(invocation: Invocation): void {
    this.invocations.push(invocation);
    invocation.instance.newest = invocation;
    invocation.instance.activeAt = this.time.now;
  }

  async #event<Result>(
    name: string,
    path: string,
    depth: number,
    deliver: (object: Durable) => Promise<Result>,
  ): Promise<Result> {
    const instance = this.instance(name);
    const invocation: Invocation = { instance, path, depth, subrequests: 0 };
    this.#entered(invocation);
    instance.pending++;
    const answer = await this.#current
      .run(invocation, () => deliver(instance.object))
      .finally(() => instance.pending--);
    await instance.flushed;
    if (instance.destroyed) throw new Error(`${name} was destroyed before it answered`);
    return answer;
  }

  /** In a jurisdiction, the names of instances end like `@eu`. */
  namespaceOf(from: Instance, suffix = ""): DurableObjectNamespace {
    return {
      idFromName: (name) => ({ name: name + suffix }),
      jurisdiction: (name) => this.namespaceOf(from, `${suffix}@${name}`),
      get: (id) => this.#stub(from, id.name?.split("/").at(-1) ?? ""),
    };
  }

  #stub(from: Instance, to: string): DurableObjectStub {
    let broken: unknown;
    let lastArrival = 0;
    let first: Invocation | undefined;
    const send = async (
      path: string,
      text: string,
      receive: (depth: number) => Promise<string | undefined>,
      signal?: AbortSignal,
    ): Promise<string | undefined> => {
      if (broken) throw broken;
      const invocation = this.#current.getStore();
      if (invocation) invocation.subrequests++;
      first ??= from.newest;
      const depth = ((this.depthRule === "newest" ? from.newest : first)?.depth ?? 0) + 1;
      // Depths count from 0 here, and the router is a level of its own.
      if (this.countsDepth && depth + 2 > CALL_DEPTH_MAX) {
        this.depthErrors++;
        throw depthError();
      }
      const call = new Call(this, from, to, path, text, () => receive(depth));
      call.signal = signal;
      this.watch(call);
      try {
        await from.flushed;
        if (from.destroyed) throw new Error(`${from.name} was destroyed before its call left`);
        const travel = (): Promise<string | undefined> => {
          lastArrival = Math.max(lastArrival, this.time.now + this.latency(call));
          this.#carry(call, lastArrival - this.time.now);
          return call.outcome;
        };
        return await (this.#production ? from.connections.use(travel, signal) : abortable(travel(), signal));
      } catch (error) {
        broken = error;
        throw error;
      }
    };
    return {
      ask: (path, text) => send(path, text, (depth) => this.ask(to, path, text, depth)),
      fetch: async (url, { body, signal }) => {
        const { origin, pathname } = new URL(url);
        let status = 200;
        const text = await send(
          pathname,
          body,
          async (depth) => {
            const response = await this.fetch(
              to,
              pathname,
              body,
              depth,
              !this.countsDepth ? `${origin}${pathname}?1` : this.namesDepth(from) ? url : origin + pathname,
            );
            status = response.status;
            return response.headers.get(ANSWER_HEADER) ?? response.text();
          },
          signal,
        );
        return withText(new Response(null, { status }), text);
      },
    };
  }

  #carry(call: Call, ms: number): void {
    const fate = this.fate(call);
    if (fate === "kept") this.kept.push(call);
    else if (fate === "overloaded") this.time.arrive(ms, call.from.name, () => call.lose(overloadedError()));
    else if (fate === "lost") this.time.arrive(ms, call.from.name, () => call.lose());
    else this.time.arrive(ms, call.to, () => void this.#bringBack(call));
  }

  async #bringBack(call: Call): Promise<void> {
    try {
      const messages = await call.deliver();
      const fate = this.fateOfAnswer(call);
      this.time.arrive(this.latencyOfAnswer(call), call.from.name, () => {
        if (fate === "lost") return call.lose();
        this.watchAnswer(call, messages);
        call.answer();
      });
    } catch {
      call.lose();
    }
  }

  /** A timer belongs to the invocation that set it, and dies with its instance. */
  #bindTimers(): void {
    const set = globalThis.setTimeout as unknown as (run: () => void, ms?: number) => unknown;
    globalThis.setTimeout = ((run: () => void, ms?: number) => {
      const invocation = this.#current.getStore();
      if (!invocation) return set(run, ms);
      return set(() => {
        invocation.instance.activeAt = this.time.now;
        if (!invocation.instance.destroyed) this.#current.run(invocation, run);
      }, ms);
    }) as unknown as typeof setTimeout;
  }
}
