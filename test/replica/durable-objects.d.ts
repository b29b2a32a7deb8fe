/**
 * Types for the subset of the Durable Objects API that a replica uses. platform.ts implements it for
 * in-process tests.
 */

type SqlValue = string | number | null;

interface SqlCursor<Row> extends Iterable<Row> {
  toArray(): Row[];
  readonly rowsWritten: number;
}

interface SqlStorage {
  exec<Row extends Record<string, SqlValue> = Record<string, SqlValue>>(
    query: string,
    ...bindings: readonly SqlValue[]
  ): SqlCursor<Row>;
  readonly databaseSize: number;
}

interface DurableObjectStorage {
  readonly sql: SqlStorage;
  transactionSync<Result>(work: () => Result): Result;
  sync(): Promise<void>;
  setAlarm(at: number): Promise<void>;
  deleteAlarm(): Promise<void>;
  deleteAll(): Promise<void>;
}

interface DurableObjectId {
  readonly name?: string;
}

interface DurableObjectState {
  readonly id: DurableObjectId;
  readonly storage: DurableObjectStorage;
  abort(reason: string): void;
  acceptWebSocket(socket: WebSocket): void;
  getWebSockets(): WebSocket[];
  getWebSocketAutoResponseTimestamp(socket: WebSocket): Date | null;
  setWebSocketAutoResponse(pair: WebSocketRequestResponsePair): void;
}

interface WebSocket {
  serializeAttachment(value: unknown): void;
  deserializeAttachment(): unknown;
}

declare const WebSocketPair: new () => { readonly 0: WebSocket; readonly 1: WebSocket };

declare class WebSocketRequestResponsePair {
  constructor(request: string, response: string);
}

interface ResponseInit {
  readonly webSocket?: WebSocket;
}

interface DurableObjectStub {
  ask(path: string, text: string): Promise<string | undefined>;
  fetch(
    url: string,
    init: { readonly body: string; readonly headers?: Record<string, string>; readonly signal?: AbortSignal },
  ): Promise<Response>;
}

interface DurableObjectNamespace<_Class = unknown> {
  idFromName(name: string): DurableObjectId;
  jurisdiction?(name: string): DurableObjectNamespace;
  get(id: DurableObjectId, options?: object): DurableObjectStub;
}

declare module "cloudflare:workers" {
  export abstract class DurableObject<Env> {
    constructor(ctx: DurableObjectState, env: Env);
    protected readonly ctx: DurableObjectState;
    protected readonly env: Env;
    fetch?(request: Request): Promise<Response>;
    alarm?(): Promise<void>;
    webSocketClose?(socket: WebSocket): void | Promise<void>;
    webSocketError?(socket: WebSocket): void | Promise<void>;
  }
}
