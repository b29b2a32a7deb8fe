/** Runs the consumer in events.md as written, through crashes, outages, a restore and the wrong cluster. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, type TestContext, test } from "vitest";
import { createClient, ExactNumber } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { buildForOperator, ONE, Operator, statusAt, THREE, TWO } from "../hosts/operator.ts";
import { killOnExit, OWN_SESSION } from "../support/children.ts";
import { examplesOf } from "./examples.ts";

const ALL = [ONE, TWO, THREE];
const OUTAGE_MS = 60_000;
const CLIENT = new URL("../../src/client/index.ts", import.meta.url).href;

const worker = await buildForOperator();
afterAll(() => rmSync(worker.directory, { recursive: true }));

class Consumer {
  readonly #operator: Operator;
  #child: ChildProcess | undefined;
  /** The output since the last start. */
  output = "";

  constructor(operator: Operator) {
    this.#operator = operator;
    const source = examplesOf("events").find(({ language }) => language === "ts")?.text ?? "";
    writeFileSync(join(operator.root, "ledger.mts"), source.replace("troika-client", CLIENT));
  }

  start(hosts: readonly string[] = ALL): void {
    const { root, token } = this.#operator;
    const env = { ...process.env, TROIKA_URL: this.#operator.url(...hosts), TROIKA_TOKEN: token };
    const child = spawn(process.execPath, ["--no-warnings", "ledger.mts"], {
      ...OWN_SESSION,
      cwd: root,
      env,
    });
    this.#child = killOnExit(child);
    this.output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (this.output += text));
  }

  async prints(text: string): Promise<void> {
    await eventually(`the consumer prints ${text}`, async () => this.output.includes(text));
  }

  /** Waits until the consumer has exited, and returns its exit code. */
  async exits(): Promise<number | null | undefined> {
    await eventually("the consumer exits", async () => this.#child?.exitCode !== null);
    return this.#child?.exitCode;
  }

  async kill(): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const closed = once(child, "close");
    child.kill("SIGKILL");
    await closed;
  }

  get #ledger(): string {
    return join(this.#operator.root, "ledger.db");
  }

  query(sql: string): readonly object[] {
    using db = new DatabaseSync(this.#ledger, { timeout: 60_000 });
    return db.prepare(sql).all();
  }

  rows(table: string): readonly object[] {
    return this.query(`SELECT * FROM ${table} ORDER BY rowid`);
  }

  /** Calls `write`, and keeps reading the ledger until the consumer has run into this process's lock. */
  async whileReading(write: () => Promise<unknown>): Promise<void> {
    using db = new DatabaseSync(this.#ledger, { timeout: 60_000 });
    db.exec("BEGIN; SELECT count(*) FROM payments");
    await write();
    // SQLite creates the journal at a transaction's first change, and needs our lock only to commit.
    await eventually(
      "the consumer writes or exits",
      async () => existsSync(`${this.#ledger}-journal`) || this.#child?.exitCode !== null,
    );
    await sleep(500);
    this.#operator.expect(this.#child?.exitCode, this.output).toBeNull();
  }
}

test("the guide's consumer books each payment once, or records its gap", {
  timeout: 400_000,
}, async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, ALL);
  const { operations, cluster } = createClient({
    url: operator.url(...ALL),
    token: operator.token,
    retry_for_ms: 2 * OUTAGE_MS,
  });
  const consumer = new Consumer(operator);
  context.onTestFinished(() => consumer.kill());

  const payments: { readonly id: string; readonly payload: string }[] = [];
  /** Commits payments, and returns the last one's ID. */
  async function pay(count: number): Promise<string> {
    const items = Array.from({ length: count }, () => {
      const [id, wei] = [`pay-${payments.length}`, `${10n ** 18n + BigInt(payments.length)}`];
      payments.push({ id, payload: `{"wei":${wei}}` });
      return { operation_id: id, type: "payment", payload: { wei: new ExactNumber(wei) } };
    });
    expect((await operations.batch(items)).items.filter((item) => "problem" in item)).toEqual([]);
    return payments.at(-1)?.id ?? "";
  }

  // The consumer misses this claim, but that doesn't concern its ledger.
  await operations.put("claim", { type: "claim", payload: 1, ttl_ms: 1 });
  for (let kills = 0; kills < 5; kills++) {
    await pay(300);
    consumer.start();
    await consumer.prints("Processed pay-");
    await consumer.kill();
  }

  consumer.start();
  await consumer.prints(await pay(100));
  const leader = await eventually("there is a leader", async () => (await cluster.get()).leader ?? undefined);
  const [duringFailover] = await Promise.all([pay(1_000), operator.stop(leader)]);
  await consumer.prints(duringFailover);
  await operator.start(leader);

  const duringOutage = pay(1_000);
  await operator.stop(...ALL);
  await sleep(OUTAGE_MS);
  await operator.start(...ALL);
  await duringOutage;
  await consumer.prints(await pay(100));
  await consumer.kill();
  expect(consumer.rows("payments")).toEqual(payments);
  expect(consumer.rows("gaps")).toEqual([]);

  const { log_index: through } = await operations.put("lost", { type: "payment", payload: 1 });
  const deletion = `/api/v1/operations?through=${through}`;
  expect(await statusAt(operator.url(ONE), operator.token, deletion, "DELETE")).toBe(200);
  consumer.start();
  await consumer.prints(await pay(1));
  await consumer.kill();
  expect(consumer.rows("payments")).toEqual(payments);
  expect(consumer.rows("gaps")).toMatchObject([{ reason: "removed", through }]);
});

/** Starts a single server, and prepares a consumer that hasn't started yet. */
async function singleServer(context: TestContext) {
  const operator = await Operator.found(context, worker, [ONE]);
  const consumer = new Consumer(operator);
  context.onTestFinished(() => consumer.kill());

  async function pay(...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      const { state } = await operator.client(ONE).operations.put(id, { type: "payment", payload: id });
      context.expect(state).toBe("COMMITTED");
    }
  }

  /** Replaces the server with an empty one. */
  async function recreate(): Promise<void> {
    await operator.stop(ONE);
    operator.lose(ONE);
    rmSync(join(operator.root, "hosts"), { recursive: true });
    await operator.init([ONE], "--cluster-id", "second");
    operator.copy(ONE);
    await operator.start(ONE);
  }

  return { operator, consumer, pay, recreate };
}

const booked = (...ids: readonly string[]) => ids.map((id) => ({ id, payload: `"${id}"` }));

test("payments that are resent after a restore are booked once, while another process reads the ledger", async (context) => {
  const { operator, consumer, pay, recreate } = await singleServer(context);
  const backup = join(operator.root, "backup");
  await pay("saved");
  await operator.run("backup", backup, "--url", operator.url(ONE));
  await pay("booked-and-lost");
  consumer.start([ONE]);
  await consumer.prints("Processed booked-and-lost");
  await consumer.kill();
  await pay("unread-and-lost");

  await recreate();
  await operator.run("import", backup, "--url", operator.url(ONE));
  consumer.start([ONE]);
  await consumer.prints(": restored");
  await consumer.whileReading(() => pay("saved", "booked-and-lost", "unread-and-lost", "new"));
  await consumer.prints("Processed new");
  context
    .expect(consumer.rows("payments"))
    .toEqual(booked("saved", "booked-and-lost", "unread-and-lost", "new"));
  context.expect(consumer.rows("gaps")).toMatchObject([{ reason: "restored" }]);
});

test("a consumer that is ahead of the log stops, and skips nothing if it is restarted later", async (context) => {
  const { expect } = context;
  const { consumer, pay, recreate } = await singleServer(context);
  const idsOf = (prefix: string, length: number) => Array.from({ length }, (_, nth) => `${prefix}-${nth}`);
  const [before, after] = [idsOf("before", 20), idsOf("after", 60)];
  await pay(...before);
  consumer.start([ONE]);
  await consumer.prints("Processed before-19");
  await consumer.kill();

  await recreate();
  consumer.start([ONE]);
  expect(await consumer.exits()).toBe(1);
  expect(consumer.rows("gaps")).toMatchObject([{ reason: "ahead" }]);

  // Once the log has passed the consumer's position, the cluster no longer reports a gap.
  await pay(...after);
  consumer.start([ONE]);
  expect(await consumer.exits()).toBe(1);
  expect(consumer.rows("payments")).toEqual(booked(...before));

  // Follow the guide's remedy.
  consumer.query("UPDATE position SET log_index = 0");
  consumer.query("DELETE FROM gaps WHERE reason = 'ahead'");
  consumer.start([ONE]);
  await consumer.prints("Processed after-59");
  expect(consumer.rows("payments")).toEqual(booked(...before, ...after));
});
