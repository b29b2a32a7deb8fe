/**
 * Runs the real `TableSet` in a Durable Object, to cover the ways in which workerd's SQLite differs from
 * Node's. An unfinished cursor keeps its table locked, written rows are counted differently, and large
 * integers lose precision when read.
 */
import { build } from "esbuild";
import { expect, test } from "vitest";
import { rowKey } from "../../src/replica/storage/row-keys.ts";
import { oneWorker } from "../support/one-worker.ts";
import { collidingTaskIds } from "../support/row-key-collisions.ts";

const [SHARING = []] = collidingTaskIds(1);
const OTHER = "019a20c7-e9b1-7abc-8def-000000000000";

/** These include lone surrogates, which workerd stores as invalid UTF-8 and can't read back. */
const UNUSUAL_KEYS = ["é😀\u2028", "\uFEFF", "a\0b", "\uFFFD", "\uD800x", "x\uDC00\uD800"];

const WORKER = `
  import { DurableObject } from "cloudflare:workers";
  import { Database } from "./src/replica/storage/database.ts";
  import { dropTables, FIRST_POSITION, TableSet } from "./src/replica/storage/table-set.ts";
  import { Store } from "./src/replica/storage/store.ts";
  export class Tables extends DurableObject {
    unicode() {
      const keys = ${JSON.stringify(UNUSUAL_KEYS)};
      const body = JSON.stringify(keys.join("").repeat(20_000));
      const put = (store, prefix) => {
        const { tableSet } = store.openRecords();
        for (const key of keys) tableSet.put(["records", "operations", prefix + key, body]);
        tableSet.put(["records", "tasks", prefix + keys.join(""), body]);
      };
      put(new Store(this.ctx.storage), "before");
      let steps = 0;
      for (let store; !(store = new Store(this.ctx.storage)).isChecksummed; steps++) store.addChecksums();
      const store = new Store(this.ctx.storage);
      put(store, "after");
      // Count the rows twice, and rewrite them between the steps.
      const rewrite = () => put(store, "after");
      const rows = store.records.tableSet;
      for (const count of [() => rows.firstCount(), () => rows.recount(() => true)])
        for (const recount = count(); !recount.step(); ) rewrite();
      for (const key of keys) rows.of("operations").shortBodies([key, "after" + key, "z" + key], 1e9);
      const read = ["operations", "tasks"].flatMap((table) => rows.of(table).first({}, 1e9));
      return { isResumed: steps > 1, intact: read.filter((record) => record.body === body).length };
    }
    run() {
      const { sql } = this.ctx.storage;
      const database = new Database(this.ctx.storage);
      const tables = new TableSet(database, 0);
      const body = "x".repeat(1_000);
      for (let at = 0; at < 20; at++) {
        tables.put(["records", "events", String(at), body]);
        tables.put(["live", at + 1, body]);
        tables.put(["arrivals", at + 1, at, at, body]);
      }
      const chunks = [
        tables.recordsAfter(FIRST_POSITION, 5_000),
        tables.numberedAfter("live", 0, 5_000).rows,
        tables.numberedAfter("arrivals", 0, 5_000).rows,
      ].map((chunk) => chunk.length);
      const id = (nth) => ${JSON.stringify([...SHARING, OTHER])}[nth];
      const rows = [[1, "a"], [1, "b"], [2, "c"], [0, "d"], [2, null], [0, null], [3, null], [1, null]].map(
        ([nth, text]) => tables.put(["records", "tasks", id(nth), text]),
      );
      const many = tables.of("tasks").putAll(Array.from({ length: 33 }, (_, nth) => [id(nth % 3), "e" + nth]));
      const read = [0, 1, 2, 3].map((nth) => tables.record("tasks", id(nth)) ?? null);
      const together = [...tables.of("tasks").shortBodies([id(0), id(2)], 100).values()].sort();
      const last = tables.of("tasks").lastRowKey;
      dropTables(database, 0);
      return { rows, many, read, together, last, chunks, tables: [...sql.exec("SELECT name FROM sqlite_master WHERE name LIKE '%_0'")].length };
    }
  }
  export default {
    async fetch(request, env) {
      const method = new URL(request.url).pathname.slice(1);
      return Response.json(await env.TABLES.get(env.TABLES.idFromName(method))[method]());
    },
  };
`;

/** Calls a method of the Durable Object on a new database. */
async function call(method: string): Promise<unknown> {
  const { outputFiles } = await build({
    stdin: { contents: WORKER, resolveDir: process.cwd(), loader: "ts" },
    bundle: true,
    format: "esm",
    target: "es2024",
    external: ["cloudflare:*"],
    write: false,
  });
  const miniflare = oneWorker("tables", outputFiles[0]?.text ?? "", {
    env: { TABLES: { type: "durable-object", worker: "tables", exportName: "Tables" } },
    exports: { Tables: { type: "durable-object", storage: "sqlite" } },
  });
  try {
    const response = await fetch(new URL(method, await miniflare.ready));
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return JSON.parse(text);
  } finally {
    await miniflare.dispose();
  }
}

test("unusual Unicode in keys and bodies never causes a wrong checksum, position or total", async () => {
  expect(await call("unicode")).toEqual({ isResumed: true, intact: 2 * (UNUSUAL_KEYS.length + 1) });
});

test("chunked reads leave no table locked, and records with colliding row keys are stored correctly", async () => {
  expect(await call("run")).toEqual({
    chunks: [5, 5, 5],
    tables: 0,
    // A record with a unique row key takes one row write. If keys collide, the list of colliding records is
    // written too, and the first collision also moves the existing record.
    rows: [1, 1, 3, 2, 2, 2, 0, 2],
    many: 11 + 1 + 3 + 2 + 30,
    read: ["e30", "e31", "e32", null],
    together: ["e30", "e31", "e32"],
    last: rowKey("tasks", SHARING[0] ?? ""),
  });
});
