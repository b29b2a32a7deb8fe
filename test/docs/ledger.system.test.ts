/** Runs the consumer in events.md as written, while it, the leader and the whole cluster are killed. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, test } from "vitest";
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

  start(): void {
    const { root, token } = this.#operator;
    const env = { ...process.env, TROIKA_URL: this.#operator.url(...ALL), TROIKA_TOKEN: token };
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

  async kill(): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const closed = once(child, "close");
    child.kill("SIGKILL");
    await closed;
  }

  /** Reads a table. Call it only while the consumer is stopped. */
  rows(table: string): readonly object[] {
    const db = new DatabaseSync(join(this.#operator.root, "ledger.db"));
    try {
      return db.prepare(`SELECT * FROM ${table} ORDER BY rowid`).all();
    } finally {
      db.close();
    }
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
