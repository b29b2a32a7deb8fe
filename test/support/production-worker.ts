/**
 * Wraps the unmodified Worker to simulate Cloudflare behavior that local workerd lacks: its clock, network
 * latency, slow writes behind the output gate, the call depth limit, the six-connection limit and
 * `.overloaded` errors. workerd itself provides hibernation, after ten idle seconds.
 *
 * The simulated output gate delays responses, calls and alarms, but not a stream's later chunks or WebSocket
 * messages.
 */
import worker, { Replica as Deployed } from "./cloudflare-clock-worker.ts";
import {
  CALL_DEPTH_MAX,
  type Conditions,
  Connections,
  countedBindings,
  depthError,
  type Observed,
  overloadedError,
} from "./production-rules.ts";

type Env = Parameters<typeof worker.fetch>[1];

const DEPTH = "x-production-depth";
/** The call depth of the router and of an alarm. */
const FIRST = 1;

let conditions: Conditions = {
  round_trip_ms: 20,
  write_ms: 30,
  depth_rule: "newest",
  overloaded: [],
};
let isConfigured = false;
const observed: Observed = {
  deepest: 0,
  depth_errors: 0,
  instances: 0,
};

async function pause(ms: number): Promise<void> {
  if (ms > 0) await scheduler.wait(ms);
}

/** The state that the simulated platform tracks for the router or a Durable Object. */
class Caller {
  /** The depth of the newest incoming request. */
  depth = FIRST;
  confirmedAt = 0;
  readonly #isRouter: boolean;
  readonly #connections = new Map<string | undefined, Connections>();

  constructor(kind: "router" | "object") {
    this.#isRouter = kind === "router";
  }

  /**
   * Makes a call, subject to the six-connection limit. The limit applies per Durable Object, or per request
   * in the router. We don't count the router's streams and sockets, because they have no request ID. Each
   * request opens at most one of them per replica.
   */
  async connect<Reply>(
    requestId: string | undefined,
    call: () => Promise<Reply>,
    signal?: AbortSignal | null,
  ): Promise<Reply> {
    if (this.#isRouter && requestId === undefined) return call();
    const connections = this.#connections.get(requestId) ?? new Connections();
    this.#connections.set(requestId, connections);
    try {
      return await connections.use(call, signal);
    } finally {
      if (connections.open === 0) this.#connections.delete(requestId);
    }
  }

  /** Simulates the output gate: resolves once all earlier writes are durable. */
  gate(): Promise<void> {
    return pause(this.confirmedAt - Date.now());
  }
}

function simulateRemoteStub(stub: DurableObjectStub<Deployed>, name: string, caller: Caller): object {
  let firstDepth: number | undefined;
  let lastLeft: Promise<unknown> | undefined;
  let lastArrived: Promise<unknown> | undefined;
  const send = async <Reply>(
    deliver: (depth: number) => Promise<Reply>,
    signal?: AbortSignal | null,
    requestId?: string,
  ): Promise<Reply> => {
    firstDepth ??= caller.depth;
    const depth = (conditions.depth_rule === "newest" ? caller.depth : firstDepth) + 1;
    observed.deepest = Math.max(observed.deepest, depth);
    if (depth > CALL_DEPTH_MAX) {
      observed.depth_errors++;
      throw depthError();
    }
    const travel = async (): Promise<Reply> => {
      lastArrived = Promise.all([lastArrived, pause(conditions.round_trip_ms / 2)]).then(() => {});
      await lastArrived;
      try {
        if (!conditions.overloaded.includes(name)) return await deliver(depth);
        throw overloadedError();
      } finally {
        await pause(conditions.round_trip_ms / 2);
      }
    };
    lastLeft = Promise.all([lastLeft, caller.gate()]).then(() => {});
    await lastLeft;
    return caller.connect(requestId, travel, signal);
  };
  return {
    ask: (path: string, text: string, requestId?: string) =>
      send(async () => stub.ask(path, text, requestId), undefined, requestId),
    fetch: (url: string, init: RequestInit) =>
      send(
        (depth) => stub.fetch(url, { ...init, headers: { ...init.headers, [DEPTH]: String(depth) } }),
        init.signal,
      ),
  };
}

function envOf(env: Env, caller: Caller): Env {
  if (!isConfigured) conditions = { ...conditions, ...JSON.parse(Reflect.get(env, "PRODUCTION") ?? "{}") };
  isConfigured = true;
  const REPLICA = {
    // Prefix the name so that a replica can't detect that its peers run in the same isolate. Otherwise, it
    // would enable the optimizations meant for replicas that share a thread.
    idFromName: (name: string) => env.REPLICA.idFromName(`production/${name}`),
    get: (id: DurableObjectId) =>
      simulateRemoteStub(env.REPLICA.get(id), id.name?.split("/").at(-1) ?? "", caller),
  };
  const bindings = countedBindings(env, (call) => caller.connect(undefined, call));
  return { ...env, ...bindings, REPLICA } as unknown as Env;
}

function slowDown(storage: DurableObjectStorage, caller: Caller): void {
  const written = (): void => {
    caller.confirmedAt = Math.max(caller.confirmedAt, Date.now() + conditions.write_ms);
  };
  const { sql, sync, setAlarm, deleteAlarm } = storage;
  const exec = sql.exec.bind(sql);
  sql.exec = <Row extends Record<string, SqlStorageValue>>(query: string, ...bindings: unknown[]) => {
    const cursor = exec<Row>(query, ...bindings);
    if (cursor.rowsWritten > 0) written();
    return cursor;
  };
  storage.setAlarm = (at) => {
    written();
    return setAlarm.call(storage, Math.max(Number(at), caller.confirmedAt));
  };
  storage.deleteAlarm = () => {
    written();
    return deleteAlarm.call(storage);
  };
  storage.sync = async () => {
    await Promise.all([sync.call(storage), caller.gate()]);
  };
}

export class Replica extends Deployed {
  readonly #caller: Caller;

  constructor(context: DurableObjectState, env: Env) {
    const caller = new Caller("object");
    slowDown(context.storage, caller);
    super(context, envOf(env, caller));
    this.#caller = caller;
    observed.instances++;
  }

  async #event<Reply>(depth: number, handle: () => Promise<Reply>): Promise<Reply> {
    this.#caller.depth = depth;
    const response = await handle();
    await this.#caller.gate();
    return response;
  }

  override ask(path: string, text: string, requestId?: string): Promise<string | undefined> {
    return this.#event(FIRST + 1, () => super.ask(path, text, requestId));
  }

  override fetch(request: Request): Promise<Response> {
    return this.#event(Number(request.headers.get(DEPTH)), () => super.fetch(request));
  }

  override alarm(): Promise<void> {
    return this.#event(FIRST, () => super.alarm());
  }
}

let routerEnv: Env | undefined;

export default {
  async fetch(request, env, context) {
    routerEnv ??= envOf(env, new Caller("router"));
    if (new URL(request.url).pathname !== "/production") return worker.fetch(request, routerEnv, context);
    if (request.method === "POST")
      conditions = { ...conditions, ...(await request.json<Partial<Conditions>>()) };
    return Response.json(observed);
  },
} satisfies ExportedHandler<Env>;
