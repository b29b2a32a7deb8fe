/**
 * A test-only wrapper around the Worker that enforces the Cloudflare storage limits that local workerd
 * doesn't: 2 MB per row, and `STORAGE_LIMIT_MB` per database.
 */
import worker, { Replica as Deployed } from "../../src/worker.ts";
import { bindRecordingQueue } from "./recording-queue.ts";

const ROW_BYTES_MAX = 2_000_000;

interface Limits {
  readonly STORAGE_LIMIT_MB?: string;
}

/** `/isolate` returns this, so that a test can tell whether workerd has replaced the isolate. */
let isolateId: string | undefined;
let isLimited = false;
const utf8 = new TextEncoder();

/** Enforces the limits by patching the `SqlStorage` prototype, so one call covers all Durable Objects. */
function limit(sql: SqlStorage, databaseBytesMax: number): void {
  if (isLimited) return;
  isLimited = true;
  const prototype: SqlStorage = Object.getPrototypeOf(sql);
  const { exec } = prototype;
  prototype.exec = function <Row extends Record<string, SqlStorageValue>>(
    this: SqlStorage,
    query: string,
    ...bindings: unknown[]
  ): SqlStorageCursor<Row> {
    for (const value of bindings) {
      if (typeof value !== "string" || value.length <= ROW_BYTES_MAX / 3) continue;
      const bytes = utf8.encode(value).byteLength;
      if (bytes > ROW_BYTES_MAX) throw new Error(`string or blob too big: SQLITE_TOOBIG (${bytes} bytes)`);
    }
    if (/^\s*(INSERT|UPDATE)/i.test(query) && this.databaseSize > databaseBytesMax)
      throw new Error("database or disk is full: SQLITE_FULL");
    return exec.call(this, query, ...bindings) as SqlStorageCursor<Row>;
  };
}

export class Replica extends Deployed {
  constructor(...[context, env]: ConstructorParameters<typeof Deployed>) {
    const { STORAGE_LIMIT_MB = "10000" } = env as Limits;
    limit(context.storage.sql, Number(STORAGE_LIMIT_MB) * 1_000_000);
    bindRecordingQueue(env);
    super(context, env);
  }
}

export default {
  async fetch(request, env, context) {
    isolateId ??= crypto.randomUUID();
    if (request.url.endsWith("/isolate")) return new Response(isolateId);
    bindRecordingQueue(env);
    return worker.fetch(request, env, context);
  },
} satisfies typeof worker;
