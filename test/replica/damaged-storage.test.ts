/**
 * Tests what a replica does about each kind of damage, and what it tells its operator. The simulation in
 * `simulation/` mixes damage with other faults, and `test/hosts/damaged-disk.ts` damages real database files.
 */
import { afterEach, describe, expect, test } from "vitest";
import type { Leadership, ReplicaReport, TokenTable } from "../../src/protocol/rpc.ts";
import { taskOf } from "../state-machine/machine.ts";
import {
  ALTERED,
  alterProof,
  checkpoint,
  contentsOf,
  exportOf,
  observe,
  PROOF,
  prove,
  readTask,
  tamper,
} from "./damage.ts";
import { EVENT, Group, type GroupOptions, NAMES } from "./harness.ts";

const [SERVER] = NAMES;
const DAMAGED = { type: "unavailable", code: "storage-damaged" };
const INTACT = { type: "answer", result: { status: "completed", proof: { a: PROOF } } };

let group: Group;
afterEach(() => group.release());

const logged = (text: string) => group.logs.filter((line) => line.includes(text));
const restart = (name: string) => group.platform.instance(name).destroy();
const stateOf = (name: string, key: string) =>
  group.platform.instance(name).disk.exec("SELECT body FROM state WHERE key = ?", [key]).rows;
const untilLogged = (text: string) => group.time.until(text, 60_000, () => logged(text).length > 0);
const blockTransfers = () => {
  group.platform.fate = ({ path }) => (path === "/peer/transfer" ? "lost" : "arrives");
};
const unblock = () => {
  group.platform.fate = () => "arrives";
};

/** Starts a cluster with two proved tasks and a pending one, all in a checkpoint. */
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

describe("a replica with a damaged record", () => {
  test.each(["leader", "follower"])("declines the read as the %s, and repairs itself", async (role) => {
    await start();
    const { leader } = group;
    const name = role === "leader" ? leader : group.followers[0];
    blockTransfers();
    alterProof(group, name, "old");
    expect(await readTask(group, name, "old")).toMatchObject(DAMAGED);
    expect(await readTask(group, name, "other")).toMatchObject(INTACT);
    expect(await observe(group, name)).toMatchObject({
      status: "degraded",
      reason: expect.stringMatching(/one of the tasks records \(table tasks_0\)\. It is copying/),
    });
    expect(await observe(group, name, "metrics")).toContain(
      `troika_storage_damaged{node="${name}",replica="${name}",part="records"} 1`,
    );
    expect(
      logged(
        `replica=${name} storage: damaged: wrong checksum for one of the tasks records (table tasks_0), with the key "old"`,
      ),
    ).toHaveLength(1);

    unblock();
    await untilLogged("state: replaced");
    expect(await readTask(group, name, "old")).toMatchObject(INTACT);
    expect(group.leader).toBe(leader);
    restart(name);
    await group.apply(EVENT).catch(() => group.time.pass(5_000));
    expect((await observe<ReplicaReport>(group, name, "overview")).repaired).toContain(`${name} recovered`);
    const metrics = await observe(group, name, "metrics");
    expect(metrics).toContain("troika_storage_repaired_seconds{");
    expect(metrics).not.toContain("troika_storage_damaged{");
  });

  test("doesn't send it in a snapshot", async () => {
    await start({ variables: { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0" } });
    const [behind] = group.followers;
    await group.fault(behind, "stop");
    for (let count = 0; count < 60; count++) await group.apply(EVENT);
    alterProof(group, group.leader, "old");
    await group.fault(behind, "start");
    await untilLogged(`replica=${behind} snapshot: installed`);
    for (const name of NAMES) expect(await readTask(group, name, "old")).toMatchObject(INTACT);
  });

  test("repairs itself in an idle cluster, even if the first member that it asks is down", async () => {
    await start({ variables: { SLEEP_AFTER_MS: "500" } });
    const [name] = group.followers;
    await group.apply({ type: "remove-worker", worker_id: "w" });
    await group.time.pass(5_000);
    group.platform.fate = ({ to }) => (to === group.leader ? "lost" : "arrives");
    alterProof(group, name, "old");
    expect(await readTask(group, name, "old", "stale")).toMatchObject(DAMAGED);
    await untilLogged("state: replaced");
    expect(await readTask(group, name, "old", "stale")).toMatchObject(INTACT);
  });

  test("keeps serving everything else if no replica has a healthy copy", async () => {
    await start();
    for (const name of NAMES) alterProof(group, name, "old");
    for (const name of NAMES) expect(await readTask(group, name, "old")).toMatchObject(DAMAGED);
    await group.time.pass(30_000);
    await prove(group, "new");
    for (const name of NAMES) expect(await readTask(group, name, "new")).toMatchObject(INTACT);
  });

  test("declines the retry of an export that broke off", async () => {
    await start();
    blockTransfers();
    for (let count = 0; count < 3; count++)
      await group.apply({
        type: "submit-task",
        task: taskOf({
          task_id: `large-${count}`,
          content_hash: `${count}`,
          input: { text: "x".repeat(200_000) },
        }),
      });
    await prove(group, "late");
    await checkpoint(group, NAMES);
    alterProof(group, group.leader, "late");
    await expect(exportOf(group, group.leader)).rejects.toThrow("wrong checksum");
    expect(JSON.parse(await exportOf(group, group.leader))).toMatchObject(DAMAGED);
  });
});

describe("a replica that can't load its state or apply an entry", () => {
  test("doesn't skip the entry, and writes continue", async () => {
    await start();
    const { leader } = group;
    alterProof(group, leader, "old", '"');
    await group.time.outcome(group.propose({ type: "delete-task", task_id: "old" }));
    await untilLogged("storage: repaired");
    await group.time.pass(5_000);
    await group.apply(EVENT);
    for (const name of NAMES) expect(await readTask(group, name, "old")).toMatchObject({ result: null });
    expect(logged("failed to apply")).toEqual([]);
  });

  test("keeps its identity, its vote, and entries that its source doesn't have", async () => {
    await start();
    const { leader } = group;
    const [name, source] = group.followers;
    await group.fault(source, "isolate");
    await group.apply(EVENT);
    await group.fault(leader, "stop");
    const before = ["identity", "vote"].map((key) => stateOf(name, key));
    tamper(group, name, "UPDATE live_0 SET body = replace(body, 'pending', 'qending')");
    restart(name);
    expect(await readTask(group, name, "old")).toMatchObject(DAMAGED);
    expect(await observe(group, name)).toMatchObject({
      status: "unhealthy",
      reason: expect.stringMatching(/segment/),
    });
    expect(["identity", "vote"].map((key) => stateOf(name, key))).toEqual(before);

    await group.fault(source, "heal");
    await untilLogged("storage: repaired");
    await group.time.until("it leads", 30_000, () => group.seen.leader === name);
    await group.time.pass(500);
    expect(stateOf(name, "identity")).toEqual(before[0]);
    expect((await group.apply(EVENT)).outcome).toMatchObject({ seq: 2 });
  });

  test("installs a copy from a later term than its log", async () => {
    await start();
    const [name, other] = group.followers;
    await group.fault(name, "stop");
    await group.time.outcome(group.call(group.leader, "/membership", { change: "transfer", to: other }));
    await group.time.pass(500);
    await group.apply(EVENT);
    tamper(group, name, "UPDATE live_0 SET body = body || ' '");
    await group.fault(name, "start");
    await untilLogged("storage: repaired");
    await group.time.pass(1_000);
    expect(await observe(group, name)).toMatchObject({ status: "healthy" });
    expect(logged("stopping this instance")).toEqual([]);
  });

  test("can be removed after its log has become unreadable, and refers routers to the others", async () => {
    await start();
    const { leader } = group;
    const [name, other] = group.followers;
    // These entries overflow the log's cache, but don't trigger a checkpoint.
    for (const id of ["a", "b", "c"])
      await group.apply({ type: "submit-task", task: taskOf({ task_id: id, input: id.repeat(900_000) }) });
    await group.time.pass(200);
    blockTransfers();
    tamper(group, name, "UPDATE live_0 SET body = body || ' '");
    restart(name);
    expect(await readTask(group, name, "old")).toMatchObject(DAMAGED);
    tamper(group, name, "UPDATE log SET body = body || ' '");

    const removal = group.call(leader, "/membership", { change: "remove", node_id: name });
    expect(await group.time.outcome(removal, 60_000)).toMatchObject({ type: "changed" });
    await group.time.until("it erases its data", 120_000, () => stateOf(name, "former").length > 0);
    expect(await readTask(group, name, "old")).toMatchObject({ code: "removed" });
    const { successors } = await observe<Leadership>(group, name, "leadership");
    expect(successors).toEqual(expect.arrayContaining([leader, other]));
  });
});

describe("a replica that can't trust its log or vote", () => {
  const DAMAGE = {
    vote: "UPDATE state SET body = replace(body, 'term', 'derm') WHERE key = 'vote'",
    "key of its identity": "UPDATE state SET key = 'identitx' WHERE key = 'identity'",
    "newest log entry": "UPDATE log SET body = replace(body, 'noted', 'notee')",
    "position of its newest log row": "UPDATE log SET last = 0 WHERE last = (SELECT max(last) FROM log)",
  };

  test.each(Object.entries(DAMAGE))(
    "stops if the %s is damaged, until it is replaced",
    async (_, statement) => {
      await start();
      const [name] = group.followers;
      await group.apply(EVENT);
      await group.time.pass(200);
      tamper(group, name, statement);
      const before = contentsOf(group, name);
      restart(name);
      await group.time.pass(3_000);
      await group.apply(EVENT);
      const lost = {
        type: "unavailable",
        code: "storage-lost",
        detail: expect.stringContaining("wrong checksum"),
      };
      expect(await readTask(group, name, "old")).toMatchObject(lost);
      expect(await observe(group, group.leader, "metrics")).toMatch(`replica="${name}",part=`);
      expect(contentsOf(group, name)).toEqual(before);

      for (const change of ["add", "promote"]) {
        const changed = group.call(group.leader, "/membership", { change, node_id: name });
        expect(await group.time.outcome(changed, 30_000)).toMatchObject({ type: "changed" });
      }
      expect(await readTask(group, name, "old")).toMatchObject(INTACT);
      expect(await observe(group, group.leader, "metrics")).not.toMatch(`replica="${name}",part=`);
    },
  );

  test("can be replaced even if its erased storage fails to open at first", async () => {
    await start();
    const [name] = group.followers;
    tamper(group, name, DAMAGE.vote);
    restart(name);
    await group.time.pass(3_000);
    let errors = 0;
    group.platform.beforeStatement = (instance) => {
      if (instance.name === name && errors++ === 0) throw new Error("disk I/O error: SQLITE_IOERR");
    };
    const change = (change: string) =>
      group.time.outcome(group.call(group.leader, "/membership", { change, node_id: name }), 30_000);
    expect(await change("add")).toMatchObject({ code: "replica-unreachable" });
    expect(await change("add")).toMatchObject({ type: "changed" });
    expect(await change("promote")).toMatchObject({ type: "changed" });
    expect(await readTask(group, name, "old")).toMatchObject(INTACT);
  });

  test("doesn't vote", async () => {
    await start();
    const { leader } = group;
    const [name] = group.followers;
    tamper(group, name, DAMAGE.vote);
    restart(name);
    await group.fault(leader, "stop");
    await group.time.pass(30_000);
    expect(group.seen.leader).toBe(leader);
  });

  test.each(["SQLITE_CORRUPT", "SQLITE_NOTADB"])(
    "stops after %s, and checks again after a restart",
    async (code) => {
      await start();
      const [name] = group.followers;
      group.platform.beforeStatement = (instance, query) => {
        if (instance.name === name && query.includes("FROM tasks_0")) throw new Error(`malformed: ${code}`);
      };
      await readTask(group, name, "old").catch(() => {});
      expect(await readTask(group, name, "other")).toMatchObject({
        code: "storage-lost",
        detail: expect.stringMatching(/SQLite reports/),
      });
      group.platform.beforeStatement = () => {};
      restart(name);
      await group.time.pass(15_000);
      expect(await readTask(group, name, "old")).toMatchObject(INTACT);
    },
  );

  test("stays stopped if the platform discards the instance that has found corruption", async () => {
    await start({ keepsIsolates: true });
    const [name] = group.followers;
    group.platform.beforeStatement = (instance, query) => {
      if (instance.name === name && query.includes("FROM tasks_0")) throw new Error("SQLITE_CORRUPT");
    };
    await readTask(group, name, "old").catch(() => {});
    group.platform.beforeStatement = () => {};
    restart(name);
    await group.time.pass(15_000);
    expect(await readTask(group, name, "old")).toMatchObject({ code: "storage-lost" });
    for (const change of ["add", "promote"])
      await group.time.outcome(group.call(group.leader, "/membership", { change, node_id: name }), 30_000);
    restart(name);
    await group.time.pass(15_000);
    expect(await readTask(group, name, "old")).toMatchObject(INTACT);
  });
});

describe("a single server", () => {
  const variables: Record<string, string> = {};
  const startServer = () => {
    for (const name of Object.keys(variables)) delete variables[name];
    return start({ variables: Object.assign(variables, { REPLICAS: "1" }) }, [SERVER]);
  };

  test("fails only the requests that need a damaged record, and reports it until it is intact", async () => {
    await startServer();
    alterProof(group, SERVER, "old");
    expect(await readTask(group, SERVER, "old")).toMatchObject(DAMAGED);
    expect(JSON.parse(await exportOf(group, SERVER))).toMatchObject(DAMAGED);
    await prove(group, "new");
    expect(await readTask(group, SERVER, "new")).toMatchObject(INTACT);

    restart(SERVER);
    await readTask(group, SERVER, "new");
    expect(await observe(group, SERVER)).toMatchObject({
      status: "degraded",
      reason: expect.stringMatching(/no other replica/),
    });
    tamper(group, SERVER, `UPDATE tasks_0 SET body = replace(body, '${ALTERED}', '${PROOF}')`);
    restart(SERVER);
    expect(await readTask(group, SERVER, "old")).toMatchObject(INTACT);
    expect(await observe(group, SERVER)).toMatchObject({ status: "healthy" });
  });

  test("stops without deleting anything if it can't apply an entry", async () => {
    await startServer();
    alterProof(group, SERVER, "old");
    await group.time.outcome(group.propose({ type: "delete-task", task_id: "old" }));
    const before = contentsOf(group, SERVER);
    await group.time.pass(600_000);
    const detail = expect.stringMatching(/tasks records.*stopped without deleting anything.*troubleshooting/);
    expect(await readTask(group, SERVER, "other")).toMatchObject({ ...DAMAGED, detail });
    expect(contentsOf(group, SERVER)).toEqual(before);
  });

  test("with IGNORE_CHECKSUMS, exports every record, names the damaged ones and serves nothing else", async () => {
    await startServer();
    await prove(group, "after-the-checkpoint");
    alterProof(group, SERVER, "old");
    const before = contentsOf(group, SERVER);
    variables.IGNORE_CHECKSUMS = "on";
    restart(SERVER);
    const exported = await exportOf(group, SERVER);
    for (const text of [ALTERED, '"other"', '"pending"', '"after-the-checkpoint"', '"type":"end"'])
      expect(exported).toContain(text);
    expect(
      logged('ignored a wrong checksum for one of the tasks records (table tasks_0), with the key "old"'),
    ).toHaveLength(1);
    expect(await observe(group, SERVER)).toMatchObject({
      status: "unhealthy",
      reason: expect.stringMatching(/ignored: .*tasks records/),
    });
    expect(await readTask(group, SERVER, "old", "stale")).toMatchObject(DAMAGED);
    expect(JSON.parse(await exportOf(group, SERVER, "linearizable"))).toMatchObject(DAMAGED);
    expect(await group.time.outcome(group.propose(EVENT))).toMatchObject(DAMAGED);
    expect(contentsOf(group, SERVER)).toEqual(before);
  });

  test.each([
    ["is no longer JSON", `body = replace(body, '${PROOF}', '"')`],
    ["has another key", "key = 'ole'"],
    ["has another position", "body = json_set(body, '$.sequence', 1)"],
  ])("with IGNORE_CHECKSUMS, doesn't leave out a record that %s", async (_, change) => {
    await startServer();
    tamper(group, SERVER, `UPDATE tasks_0 SET ${change} WHERE key = 'old'`);
    variables.IGNORE_CHECKSUMS = "on";
    restart(SERVER);
    await expect(exportOf(group, SERVER)).rejects.toThrow("the export has stopped");
    expect(logged("the export has stopped")).toEqual([expect.stringContaining('with the key "ol')]);
  });

  test("with IGNORE_CHECKSUMS, still tells the router which tokens are revoked", async () => {
    await startServer();
    for (const [name, digit] of [
      ["ops", "1"],
      ["gone", "2"],
    ] as const)
      await group.apply({
        type: "put-token",
        name,
        variable: [],
        sha256: digit.repeat(64),
        role: "operator",
      });
    await group.apply({ type: "revoke-token", name: "gone", variable: [] });
    const table = await observe<TokenTable>(group, SERVER, "tokens");
    const { tokens } = await observe<Leadership>(group, SERVER, "leadership");
    variables.IGNORE_CHECKSUMS = "on";
    restart(SERVER);
    expect(await observe(group, SERVER, "tokens")).toEqual(table);
    expect(await observe(group, SERVER, "leadership")).toMatchObject({ term: 1, ready: false, tokens });
  });
});

test("with IGNORE_CHECKSUMS, the replicas of an idle cluster export the last write, even after one has woken up alone", async () => {
  const variables: Record<string, string> = { SLEEP_AFTER_MS: "500" };
  await start({ variables });
  const [survivor] = group.followers;
  await group.apply({ type: "remove-worker", worker_id: "w" });
  await group.apply({ ...EVENT, kind: "the last write" });
  await group.time.pass(5_000);
  group.platform.fate = ({ path }) => (path.startsWith("/peer") ? "lost" : "arrives");
  group.platform.kill();
  await readTask(group, survivor, "old");
  await group.time.pass(60_000);
  variables.IGNORE_CHECKSUMS = "on";
  group.platform.kill();
  for (const name of NAMES) expect(await exportOf(group, name)).toContain("the last write");
});
