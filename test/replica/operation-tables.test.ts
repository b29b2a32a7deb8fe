/** Tests how a replica stores operations and indexes their IDs, and what it does if those rows are damaged. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, describe, expect, test, vi } from "vitest";
import { murmur3 } from "../../src/replica/storage/checksum.ts";
import { OPERATION_TABLES } from "../../src/replica/storage/record-kinds.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { putOperation } from "../state-machine/machine.ts";
import { seedCount } from "../support/seeds.ts";
import { checkpoint, exportOf, observe, prove, tamper } from "./damage.ts";
import { EVENT, Group, NAMES } from "./harness.ts";
import { OperationStorage, operationOf } from "./operation-storage.ts";
import { Disk, storageOn } from "./platform.ts";

const BUCKETS = 4_096;
const [SERVER] = NAMES;

const idsOf = (prefix: string, length: number) => Array.from({ length }, (_, nth) => `${prefix}-${nth}`);

/** Yields suffixes that put an ID with this prefix into the first bucket, which also has the first turn. */
function* suffixesInFirstBucket(prefix: string): Generator<string> {
  for (let nth = 0; ; nth++) if ((murmur3(prefix + nth, 0) >>> 0) % BUCKETS === 0) yield `${nth}`;
}

const inFirstBucket = (prefix: string) => prefix + suffixesInFirstBucket(prefix).next().value;

test("stored operations behave like a map", async () => {
  const script = join(import.meta.dirname, "simulation/operations.ts");
  const { stdout } = await promisify(execFile)(process.execPath, [script, `${seedCount(32)}`]);
  const counts = JSON.parse(stdout);
  for (const event of [
    "reused IDs",
    "failed checkpoints",
    "snapshots",
    "numbered",
    "kept by ID after finalizing",
  ])
    expect(counts[event], event).toBeGreaterThan(10);
  expect(counts["journal rounds"]).toBeGreaterThan(100);
});

test("the index's rows keep their format", () => {
  const storage = new OperationStorage();
  storage.write([inFirstBucket("first-"), ...idsOf("id", 512)]);
  const { tableSet } = storage.store.records;
  expect(tableSet.record("operation_index", "0")).toBe('{"v":1,"turn":0,"entries":" e4te1"}');
  expect(tableSet.record("operation_index", "31")).toBe('{"v":1,"turn":0,"entries":" i9wp7f"}');
  expect(tableSet.record("operation_journal", "1")).toBe('{"v":1,"changes":[253810026,513]}');
  expect(OPERATION_TABLES.map((table) => storage.count(table))).toEqual([513, 32, 2]);
});

test("100,000 IDs that share a bucket leave every row and lookup bounded", () => {
  // Equally long prefixes with the same hash still collide after any suffix. Each round doubles their number.
  let prefixes = [""];
  while (prefixes.length < 128) {
    const seen = new Map<number, string>();
    for (let nth = 0, other: string | undefined; other === undefined; nth++) {
      const part = (Math.imul(nth, 0x9e3779b1) >>> 1).toString(36).padStart(6, "0");
      const hash = murmur3(prefixes[0] + part, 0);
      other = seen.get(hash);
      seen.set(hash, part);
      if (other !== undefined) prefixes = prefixes.flatMap((prefix) => [prefix + part, prefix + other]);
    }
  }
  const search = suffixesInFirstBucket(prefixes[0] ?? "");
  const suffixes = Array.from({ length: 800 }, () => search.next().value);
  const groups = suffixes.map((suffix) => prefixes.map((prefix) => prefix + suffix));
  const ids = groups.flat();
  expect(new Set(ids).size).toBeGreaterThan(100_000);
  expect(new Set(ids.map((id) => (murmur3(id, 0) >>> 0) % BUCKETS))).toEqual(new Set([0]));

  const storage = new OperationStorage();
  for (let at = 0; at < ids.length; at += 500) storage.write(ids.slice(at, at + 500));
  const longest = (table: string) => `(SELECT max(length(body)) FROM ${table}_0)`;
  const query = `SELECT max(${longest("operation_index")}, ${longest("operation_journal")}) AS length`;
  expect(storage.disk.exec(query, []).rows).toEqual([
    { length: expect.toSatisfy((length) => length < 25_000) },
  ]);
  expect(storage.count("numbered_operations")).toBeLessThan(2_100);

  const records = storage.store.openRecords();
  expect(ids.filter((id, at) => records.get("operations", id, at + 1)?.log_index !== at + 1)).toEqual([]);
  records.get("operations", "loads the journal");
  const exec = vi.spyOn(storage.disk, "exec");
  for (const [at, id] of (groups[0] ?? []).entries()) {
    exec.mockClear();
    expect(records.get("operations", id)).toEqual(operationOf(id, at + 1));
    expect(exec.mock.calls.length).toBeLessThan(8);
  }
}, 120_000);

test.each([
  ["is lower than an earlier one", 1],
  ["isn't a safe integer", 2 ** 57 + 32 * 12_345],
])("an imported operation is found if its log index %s", (_, logIndex) => {
  const storage = new OperationStorage();
  storage.write(["earlier"]);
  storage.store.records.put("operations", "imported", operationOf("imported", logIndex));
  storage.write();
  const records = storage.store.openRecords();
  expect(records.get("operations", "imported")).toEqual(operationOf("imported", logIndex));
  expect(records.get("operations", "earlier")).toEqual(operationOf("earlier", 1));
  expect(storage.count("operations")).toBe(1);
});

test("nothing is appended until the totals that a rollback has discarded are counted again", () => {
  const storage = new OperationStorage();
  const { operation_journal: _, ...totals } = storage.store.records.tableSet.tallies.stored;
  storage.store.records.tableSet.tallies.restore(totals);
  storage.write(["before"]);
  expect(storage.count("numbered_operations")).toBe(0);
  storage.store.addTotals();
  storage.write(["after"]);
  expect([storage.count("operations"), storage.count("numbered_operations")]).toEqual([1, 1]);
});

test("the new tables receive checksum columns if an older release has added them to the others", () => {
  const disk = new Disk();
  const store = new Store(storageOn(disk));
  store.openRecords();
  while (!store.isChecksummed) store.addChecksums();
  for (const column of ["head_checksum", "body_checksum"])
    disk.exec(`ALTER TABLE operation_journal_0 DROP COLUMN ${column}`, []);
  expect(new Store(storageOn(disk)).openRecords().get("operations", "unused")).toBeUndefined();
});

describe("a used ID never looks unused", () => {
  const id = inFirstBucket("used-");

  test("despite a failed attempt whose row wasn't deleted", () => {
    const storage = new OperationStorage();
    const { records } = storage.store;
    records.put("operations", id, { ...operationOf(id, 1), state: "FAILED" });
    storage.write();
    storage.disk.exec("CREATE TABLE saved AS SELECT * FROM numbered_operations_0", []);
    records.put("operations", id, operationOf(id, 2));
    storage.write();
    storage.disk.exec("INSERT INTO numbered_operations_0 SELECT * FROM saved", []);
    expect(records.get("operations", id, 1)).toEqual(operationOf(id, 2));
  });

  test.each([
    ["bucket", "operation_index"],
    ["operation", "numbered_operations"],
    ["journal", "operation_journal"],
  ])("despite a missing %s", (_, table) => {
    const storage = new OperationStorage();
    storage.write([id, ...idsOf("other", 512)]);
    storage.disk.exec(`DELETE FROM ${table}_0`, []);
    const damage = expect.objectContaining({ name: "Damage", table: `${table}_0` });
    expect(() => storage.store.openRecords().get("operations", id)).toThrow(damage);
  });

  test.each([
    ["journal row", "operation_journal", 0],
    ["bucket", "operation_index", 128 * 512],
  ])("despite an outdated %s", (_, table, later) => {
    const storage = new OperationStorage();
    storage.write(idsOf("earlier", 513));
    storage.disk.exec(`CREATE TABLE saved AS SELECT * FROM ${table}_0`, []);
    storage.write([id, ...idsOf("later", later)]);
    storage.disk.exec(`REPLACE INTO ${table}_0 SELECT * FROM saved`, []);
    const damage = expect.objectContaining({ name: "Damage", table: `${table}_0` });
    expect(() => storage.store.openRecords().get("operations", id)).toThrow(damage);
  });
});

describe("a replica", () => {
  let group: Group;
  afterEach(() => group.release());
  const logged = (text: string) => group.logs.filter((line) => line.includes(text));

  /** The first command enables the totals. */
  async function start(): Promise<void> {
    group = await Group.founded({ statesDiffer: true });
    await group.apply(EVENT);
    await group.time.until("totals", 5_000, () => logged("all tables have totals").length === NAMES.length);
  }

  test("without operations never touches their tables", async () => {
    await start();
    const statements: string[] = [];
    group.platform.afterStatement = (_, statement) => void statements.push(statement);
    group.platform.instance(group.followers[0]).destroy();
    await prove(group, "task");
    await checkpoint(group, NAMES);
    expect(statements.join()).toContain("INTO tasks_0");
    expect(statements.filter((one) => OPERATION_TABLES.some((table) => one.includes(table)))).toEqual([]);
  });

  test("is repaired if an expiring operation is missing from a table that is too large to recount at once", async () => {
    await start();
    await group.apply(putOperation("expiring", { ttl_ms: 30_000 }));
    // A step of a recount covers one of these, and `doubt` gives up after 128 steps.
    const payload = JSON.stringify("x".repeat(530_000));
    for (const id of idsOf("large", 130)) {
      const { operation, ...command } = putOperation(id, { payload, ttl_ms: 1e9 });
      await group.apply({ ...command, operation: { ...operation, digest: "d" } });
    }
    await checkpoint(group, NAMES);
    const [name] = group.followers;
    tamper(group, name, "DELETE FROM numbered_operations_0 WHERE instr(body, 'expiring')");
    await group.time.pass(30_000);
    await group.apply(EVENT);
    await group.time.until("a repair", 60_000, () => logged("storage: repaired").length > 0);
    await group.apply(EVENT);
    await group.time.pass(1_000);
    expect(await observe(group, name)).toMatchObject({ status: "healthy" });
    expect(logged("stopping this instance")).toEqual([]);
  }, 120_000);

  test.each([
    ["an altered bucket", "UPDATE operation_index_0 SET body = '{' WHERE place = 0"],
    ["a bucket with an altered hash", `UPDATE operation_index_0 SET body = replace(body, '" ', '" z')`],
    ["a missing bucket", "DELETE FROM operation_index_0 WHERE place = 0"],
    [
      "an altered operation",
      "UPDATE numbered_operations_0 SET body = replace(body, 'noted', 'voted') WHERE instr(body, 'other-7')",
    ],
    ["an altered journal row", "UPDATE operation_journal_0 SET body = '{'"],
  ])("on a single server can be salvaged with all operations despite %s", async (_, statement) => {
    const variables: Record<string, string> = { REPLICAS: "1" };
    group = new Group({ statesDiffer: true, variables });
    await observe(group, SERVER, "leadership");
    await group.time.pass(5_000);
    group.seen.leader = SERVER;
    const put = (ids: readonly string[]) =>
      group.time.outcome(Promise.all(ids.map((id) => group.propose(putOperation(id)))));
    const [stored, added] = [inFirstBucket("stored-"), inFirstBucket("added-")];
    const ids = [stored, ...idsOf("other", 512)];
    const [first] = await put(ids);
    await checkpoint(group, [SERVER]);
    // Only the log has these, so salvaging must find out that the first one is a duplicate.
    await put([stored, added]);
    tamper(group, SERVER, statement);
    group.platform.instance(SERVER).destroy();
    await observe(group, SERVER, "leadership");
    await group.time.pass(5_000);
    await exportOf(group, SERVER);
    expect(await observe(group, SERVER)).toMatchObject({ reason: expect.stringContaining("damaged") });

    variables.IGNORE_CHECKSUMS = "on";
    group.platform.instance(SERVER).destroy();
    const lines = (await exportOf(group, SERVER))
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(lines.flatMap(({ record }) => record?.operation_id ?? [])).toEqual([...ids, added]);
    const { log_index } = lines.find(({ record }) => record?.operation_id === stored).record;
    expect(first).toMatchObject({ outcome: { log_index } });
    expect(lines.at(-1)).toMatchObject({ type: "end" });
  });
});
