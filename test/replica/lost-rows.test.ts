/**
 * Tests what a replica does about a row that is missing or outdated, and that counting rows raises no false
 * alarm. totals.unit.test.ts tests the storage layer on its own.
 */
import { afterEach, describe, expect, test, vi } from "vitest";
import { CAPACITY_FILE } from "../../src/config/storage-capacity.ts";
import { Applier } from "../../src/replica/consensus/apply.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { Tallies } from "../../src/replica/storage/totals.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { taskOf } from "../state-machine/machine.ts";
import { alterProof, checkpoint, exportOf, observe, PROOF, prove, readTask, tamper } from "./damage.ts";
import { EVENT, Group, type GroupOptions, NAMES } from "./harness.ts";
import { storageOn } from "./platform.ts";

const [SERVER] = NAMES;
const DAMAGED = { type: "unavailable", code: "storage-damaged" };
const INTACT = { type: "answer", result: { status: "completed", proof: { a: PROOF } } };
const SHORT_LOG = { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0" };
const LOSE_TASK = "DELETE FROM tasks_0 WHERE key = 'old'";

let group: Group;
afterEach(() => group.release());

const logged = (text: string) => group.logs.filter((line) => line.includes(text));
const untilLogged = (text: string, count = 1) =>
  group.time.until(text, 60_000, () => logged(text).length >= count);
const restart = (name: string) => group.platform.instance(name).destroy();
const query = (name: string, statement: string) =>
  group.platform.instance(name).disk.exec(statement, []).rows as Record<string, string>[];

/** Starts a cluster with two proved tasks and a pending one, each in a checkpoint. */
async function start(options: GroupOptions = {}, names: readonly string[] = NAMES): Promise<void> {
  group = new Group({ statesDiffer: true, ...options });
  for (const name of names) await observe(group, name, "leadership");
  await group.time.pass(5_000);
  if (names.length === 1) group.seen.leader = SERVER;
  await prove(group, "old");
  await prove(group, "other");
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "pending" }) });
  await checkpoint(group, names);
}

describe("a lost row", () => {
  test.each([
    ["a finished task", LOSE_TASK],
    ["a segment", "DELETE FROM live_0 WHERE instr(body, '\"pending\"')"],
    ["the list of tasks", "DELETE FROM arrivals_0"],
  ])("doesn't reach a peer in a snapshot: %s", async (_, statement) => {
    await start({ variables: SHORT_LOG });
    const { leader } = group;
    const [behind] = group.followers;
    await group.fault(behind, "stop");
    for (let count = 0; count < 60; count++) await group.apply(EVENT);
    tamper(group, leader, statement);
    await group.fault(behind, "start");
    await untilLogged(`replica=${behind} snapshot: installed`);
    await group.time.pass(5_000);
    expect(logged("storage: damaged")).toEqual([expect.stringMatching(`${leader} .*wrong total for table`)]);
    for (const name of NAMES) {
      expect(await readTask(group, name, "old")).toMatchObject(INTACT);
      expect(await exportOf(group, name)).toMatch(/"old".*"other".*"pending"/s);
    }
  });

  test("fails an export, after which the replica repairs itself", async () => {
    await start();
    const [name] = group.followers;
    tamper(group, name, LOSE_TASK);
    expect(JSON.parse(await exportOf(group, name))).toMatchObject({
      ...DAMAGED,
      detail: expect.stringContaining("wrong total for table tasks_0 (row count 1, expected 2)"),
    });
    await untilLogged("state: replaced");
    expect(await exportOf(group, name)).toContain('"old"');
  });

  test("is noticed on a replaced host, even if that loses it during its first download", async () => {
    await start({ variables: SHORT_LOG });
    for (let count = 0; count < 60; count++) await group.apply(EVENT);
    let isLost = false;
    group.platform.afterStatement = ({ name, disk }, statement) => {
      if (isLost || name !== "coordinator-4" || !/^INSERT .* INTO live_1/.test(statement)) return;
      isLost = disk.exec("DELETE FROM tasks_1 WHERE key = 'old'", []).changes > 0;
    };
    const add = group.call(group.leader, "/membership", { change: "add", node_id: "coordinator-4" });
    await group.time.outcome(add, 30_000);
    await untilLogged("replica=coordinator-4 snapshot: installed");
    await group.time.pass(1_000);
    expect(isLost).toBe(true);
    expect(JSON.parse(await exportOf(group, "coordinator-4"))).toMatchObject(DAMAGED);
  });

  test("is found at startup if it is a segment", async () => {
    await start();
    const [name] = group.followers;
    tamper(group, name, "DELETE FROM live_0");
    restart(name);
    expect(await readTask(group, name, "old")).toMatchObject(DAMAGED);
    await untilLogged("storage: repaired");
    expect(await readTask(group, name, "pending")).toMatchObject({ result: { status: "pending" } });
  });

  test("isn't mistaken for the end of the events", async () => {
    await start();
    const [name] = group.followers;
    await group.apply(EVENT);
    await checkpoint(group, NAMES);
    tamper(group, name, "DELETE FROM events_0");
    const response = group.platform.fetch(name, "/events", JSON.stringify({ consistency: "stale" }));
    expect(await group.time.outcome(response.then((one) => one.json()))).toMatchObject(DAMAGED);
  });

  test.each(["first = 3", "first >= 3"])("stops the replica if it belongs to the log: %s", async (where) => {
    await start();
    const [name] = group.followers;
    tamper(group, name, `DELETE FROM log WHERE ${where}`);
    restart(name);
    const detail = expect.stringContaining("log entry 3 is missing");
    expect(await readTask(group, name, "old")).toMatchObject({ code: "storage-lost", detail });
  });
});

test("an idle replica notices that the newest row of its log is gone", async () => {
  await start({ variables: { SLEEP_AFTER_MS: "500" } });
  const [name] = group.followers;
  await group.apply({ type: "remove-worker", worker_id: "w" });
  await group.time.pass(5_000);
  tamper(group, name, "DELETE FROM log WHERE last = (SELECT max(last) FROM log)");
  restart(name);
  await readTask(group, name, "old");
  expect(await readTask(group, name, "old")).toMatchObject({ code: "storage-lost" });
});

describe("a single server that has lost a row", () => {
  const variables: Record<string, string> = {};
  const startServer = () => {
    for (const name of Object.keys(variables)) delete variables[name];
    return start({ variables: Object.assign(variables, { REPLICAS: "1" }) }, [SERVER]);
  };

  test("keeps its verdict after a restart only if a recount confirms it", async () => {
    await startServer();
    query(SERVER, "CREATE TABLE saved AS SELECT * FROM tasks_0 WHERE key = 'old'");
    tamper(group, SERVER, LOSE_TASK);
    expect(JSON.parse(await exportOf(group, SERVER))).toMatchObject(DAMAGED);
    restart(SERVER);
    await prove(group, "new");
    expect(await observe(group, SERVER)).toMatchObject({ status: "degraded" });
    tamper(group, SERVER, "INSERT INTO tasks_0 SELECT * FROM saved");
    restart(SERVER);
    expect(await readTask(group, SERVER, "old")).toMatchObject(INTACT);
    expect(await observe(group, SERVER)).toMatchObject({ status: "healthy" });
  });

  test("can still be backed up if exports don't depend on the table", async () => {
    await startServer();
    tamper(group, SERVER, "DELETE FROM content_0");
    expect(await exportOf(group, SERVER)).toContain('"type":"end"');
  });

  test("reports damage instead of a bug if it needs the row", async () => {
    await startServer();
    tamper(group, SERVER, "DELETE FROM ended_0");
    restart(SERVER);
    await readTask(group, SERVER, "old");
    const detail = expect.stringContaining("wrong total for table ended_0");
    expect(await readTask(group, SERVER, "old")).toMatchObject({ ...DAMAGED, detail });
    expect(logged("stopping this instance")).toEqual([]);
  });

  test("with IGNORE_CHECKSUMS, logs the difference and finishes the export", async () => {
    await startServer();
    tamper(group, SERVER, LOSE_TASK);
    variables.IGNORE_CHECKSUMS = "on";
    restart(SERVER);
    expect(await exportOf(group, SERVER)).toMatch(/"other".*"pending".*"type":"end"/s);
    expect(logged("ignored a wrong total for table tasks_0 (row count 1, expected 2)")).toHaveLength(1);
  });
});

describe("a repair on a disk with too little space", () => {
  let capacity = 0;
  const folder = {
    fetch: async (url: string) =>
      url.endsWith(CAPACITY_FILE) ? new Response(`${capacity}`) : new Response(null, { status: 404 }),
  };
  const staged = (name: string) => query(name, "SELECT name FROM sqlite_master WHERE name = 'tasks_1'");

  test.each(["before", "during"])("waits if the disk fills up %s the copy", async (when) => {
    await start({ variables: { TOKEN_FOLDER: folder as never } });
    const [name] = group.followers;
    capacity = when === "before" ? 1_000_000 : 1e9;
    group.platform.fate = ({ path }) => {
      if (path === "/peer/transfer" && logged("The repair needs").length === 0) capacity = 1_000_000;
      return "arrives";
    };
    alterProof(group, name, "old");
    await readTask(group, name, "old");
    await group.time.pass(30_000);
    const shortage = /The repair needs about 16 MB more disk space/;
    expect(logged("The repair needs")).toEqual([expect.stringMatching(shortage)]);
    expect(await observe(group, name)).toMatchObject({ reason: expect.stringMatching(shortage) });
    expect(staged(name)).toEqual([]);
    expect(await readTask(group, name, "other")).toMatchObject(INTACT);
    capacity = 20_000_000;
    await untilLogged("state: replaced");
    expect(await readTask(group, name, "old")).toMatchObject(INTACT);
  });
});

describe("there is no false alarm", () => {
  afterEach(() => expect(logged("damaged")).toEqual([]));

  const large = (at: number) =>
    taskOf({ task_id: `large-${at}`, content_hash: `${at}`, input: { text: "x".repeat(300_000) } });

  test("if all replicas share a hole that their totals don't know of", async () => {
    await start();
    await group.apply(EVENT);
    await checkpoint(group, NAMES);
    for (const name of NAMES) {
      tamper(group, name, "DELETE FROM events_0");
      const [row] = query(name, "SELECT body FROM state WHERE key = 'checkpoint'");
      const { totals, ...position } = JSON.parse(row?.body ?? "");
      const { disk } = group.platform.instance(name);
      new Store(storageOn(disk)).setState("checkpoint", {
        ...position,
        totals: { ...totals, events: [0, 0] },
      });
      disk.flush();
      await group.fault(name, "reset");
      await group.time.pass(3_000);
    }
    await group.time.outcome(group.propose({ ...EVENT, retain: 1 }));
    await untilLogged("event 1 is missing", 3);
    await prove(group, "new");
  });

  test("after an upgrade from version 14, with a restart and a snapshot while the first totals are counted", async () => {
    // Apply every command under version 14 for now, so that the replicas store what an older release did.
    const { apply } = Applier.prototype;
    const older = vi.spyOn(Applier.prototype, "apply").mockImplementation(function (
      this: Applier,
      entries,
      events,
    ) {
      const lowered = entries.map((entry) =>
        entry.type === "command" ? { ...entry, command: { ...entry.command, v: RULE.checksums - 1 } } : entry,
      );
      apply.call(this, lowered, events);
    });
    group = await Group.founded({ variables: { ...SHORT_LOG, SLEEP_AFTER_MS: "0" } });
    for (const name of NAMES) {
      query(
        name,
        `UPDATE state SET body = json_set(body, '$.rules', ${RULE.checksums - 1}) WHERE key = 'founding'`,
      );
      await group.fault(name, "reset");
      await group.time.pass(1_500);
    }
    await group.time.pass(1_500);
    for (let at = 0; at < 40; at++)
      await group.apply({ v: RULE.checksums - 1, type: "submit-task", task: large(at) } as never);
    await checkpoint(group, NAMES);
    const { leader } = group;
    const [behind, restarted] = group.followers;
    expect(query(leader, "SELECT 1 FROM state WHERE instr(body, 'totals')")).toEqual([]);

    older.mockRestore();
    await group.time.outcome(group.call(leader, "/membership", { change: "finalize" }));
    const isCounting = (name: string) =>
      query(name, `SELECT 1 FROM state WHERE instr(body, '"through"')`).length > 0;
    await group.time.until("the count begins", 10_000, () => NAMES.every(isCounting));
    restart(restarted);
    // Make the other follower miss so many entries that it needs a snapshot.
    await group.fault(behind, "stop");
    const writes = Array.from({ length: 30 }, (_, at) =>
      group.propose({ type: "cancel-task", task_id: `large-${at}` }),
    );
    await group.time.outcome(Promise.all(writes));
    expect(isCounting(leader)).toBe(true);
    await group.fault(behind, "start");
    await untilLogged(`replica=${behind} snapshot: installed`);
    // A replica that receives its totals with a snapshot doesn't log them, so look at what each has stored.
    const hasTotals = (name: string) => {
      const [row] = query(name, "SELECT body FROM state WHERE key = 'checkpoint'");
      return new Tallies(JSON.parse(row?.body ?? "").totals).isComplete;
    };
    await group.time.until("all replicas have totals", 60_000, () => NAMES.every(hasTotals));
    for (const name of NAMES) expect(await exportOf(group, name)).toContain('"type":"end"');
  });
});
