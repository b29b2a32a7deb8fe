/** Tests that `tasks`, `watch` and `submit` show what is happening to a task, and give advice that works. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { createProgram, run } from "../../cli/program.ts";
import { runningTimeMs, waitingTimeMs } from "../../src/api/task-times.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { snarkjsFixture } from "../proofs/registered/fixtures.ts";
import { inTerminal } from "./in-process.ts";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { ...LONG_LEASES, REPLICAS: "1" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(() => cluster.stop());
afterEach(async () => {
  for (const { worker_id } of (await client.workers.list()).items) await client.workers.remove(worker_id);
});

/** Returns a command's output on a terminal, with its wrapped lines joined. */
async function shown(...args: readonly string[]): Promise<string> {
  return (await inTerminal(100, ...args, "--url", cluster.url)).replaceAll(/\n +/g, " ");
}

/** Starts a command that waits, and returns a function that reads what it has printed so far. */
function started(...args: readonly string[]): { printed(): string; readonly ended: Promise<unknown> } {
  const lines: string[] = [];
  const spies = (["log", "error"] as const).map((name) =>
    vi.spyOn(console, name).mockImplementation((line) => void lines.push(line)),
  );
  const ended = createProgram(args[0])
    .then((program) => run(program, [...args, "--url", cluster.url]))
    .catch((error: unknown) => error)
    .finally(() => spies.map((spy) => spy.mockRestore()));
  return { printed: () => lines.join("\n"), ended };
}

/** Returns what `watch` prints about a task until it has printed `awaited`, and then cancels the task. */
async function watched(taskId: string, awaited: string): Promise<string> {
  const watch = started("watch", taskId);
  await expect
    .poll(watch.printed, { timeout: 10_000 })
    .toContain(awaited)
    .finally(async () => {
      await client.tasks.cancel(taskId);
      await watch.ended;
    });
  return watch.printed();
}

/** Registers an external circuit and a worker for it, both with this name. */
async function workerFor(name: string) {
  await client.circuits.put(name, { system: "external" });
  const worker = { worker_id: name, boot_id: "boot" };
  const circuits = [await client.circuits.get(name)];
  const capabilities = ["files", "phases"];
  await client.workers.register({ ...worker, max_concurrent_tasks: 3, circuits, capabilities });
  return {
    async take(): Promise<string> {
      const [lease] = await client.workers.pull(name, { ...worker, max: 1, wait: 10 });
      if (lease === undefined) throw new Error("no task was granted");
      return lease.lease_id;
    },
    report: (leaseId: string, phase: "waiting" | "proving") =>
      client.workers.heartbeat(name, { boot_id: "boot", leases: [{ lease_id: leaseId, phase }] }),
    fail: (leaseId: string, message: string, more: { retryable?: false; cause?: "machine" } = {}) =>
      client.workers.fail(leaseId, { ...worker, error_code: "crash", message, ...more }),
  };
}

const submit = async (circuit: string, options: object = {}): Promise<string> =>
  (await client.tasks.submit(circuit, { input: { nonce: crypto.randomUUID() }, ...options })).task_id;

async function prefetched(circuit: string) {
  const worker = await workerFor(circuit);
  const taskId = await submit(circuit);
  const leaseId = await worker.take();
  await worker.report(leaseId, "waiting");
  await eventually("it waits", async () => (await client.tasks.get(taskId)).waiting?.for === "slot");
  return { worker, taskId, leaseId };
}

test("a prefetched task is shown as not started, and has no running time even if it is canceled", async () => {
  const { taskId } = await prefetched("ahead");
  const view = await shown("tasks", taskId);
  expect(view).toContain("is assigned, but hasn't started yet. ahead will start the task after");
  expect(view).toContain("1  ahead hasn't started yet");
  expect(view).not.toMatch(/proving|proved|^Running/m);
  const list = await shown("tasks", "--circuit", "ahead");
  expect(list).toMatch(/ assigned +not started +ahead /);
  expect(list).not.toContain("RAN");

  expect(await watched(taskId, "will start")).toMatch(/ assigned +ahead will start/);
  expect(await shown("tasks", taskId)).toContain("ahead was told to stop before it started");
  expect(await shown("tasks", "--circuit", "ahead")).not.toContain("RAN");
});

test("a prefetched task's time counts from when proving begins, whether it is running or has failed", async () => {
  const { worker, taskId, leaseId } = await prefetched("later");
  await sleep(50);
  await worker.report(leaseId, "proving");
  await eventually("it runs", async () => (await client.tasks.get(taskId)).waiting?.for === "proof");
  const { proving_at = "" } = (await client.tasks.attempts(taskId)).items[0] ?? {};
  const began = Date.parse(proving_at);
  const listed = async () => (await client.tasks.list({ circuit: "later" })).items;
  for (const task of [await client.tasks.get(taskId), ...(await listed())]) {
    expect(runningTimeMs(task, began + 7)).toBe(7);
    expect(waitingTimeMs(task, began + 7)).toBe(began - Date.parse(task.created_at));
  }

  await worker.fail(leaseId, "no luck", { retryable: false });
  for (const task of await listed())
    expect(runningTimeMs(task, 0)).toBe(Date.parse(task.completed_at ?? "") - began);
  const [, ran, failedAfter] = /^Ran +(.+?)$.*failed after (.+?)$/ms.exec(await shown("tasks", taskId)) ?? [];
  expect([ran, failedAfter]).toEqual([expect.stringMatching(/^\d/), ran]);
});

test("without a pool, each view suggests one command, with a provers file if the circuit needs one", async () => {
  const { verifying_key } = snarkjsFixture("one-signal");
  const file = { url: "http://127.0.0.1:9/", sha256: "0".repeat(64), bytes: 1 };
  const circom = { system: "groth16", verifying_key, signals: [{ name: "root", from: "input" }] };
  await client.circuits.put("bare", { system: "external" });
  await client.circuits.put("with-key", { system: "external", artifacts: { key: file } });
  const definition = { ...circom, artifacts: { wasm: file, zkey: file } };
  await client.circuits.put("circom", definition as Parameters<Client["circuits"]["put"]>[1]);
  const cases = { bare: "pool --provers-file FILE", "with-key": "pool --provers-file FILE", circom: "pool" };
  for (const [circuit, words] of Object.entries(cases)) {
    const taskId = await submit(circuit, { input: { root: "1" } });
    const watch = started("watch", taskId, "--timeout", "1");
    await watch.ended;
    const views = [watch.printed(), await shown("tasks", taskId), await shown("tasks", "--circuit", circuit)];
    for (const view of views)
      expect(view.match(/troika (-- )?pool[^`]*/g)).toEqual([`troika ${words} --url ${cluster.url}`]);
    await client.tasks.cancel(taskId);
  }
});

test("if other pools are running, an external circuit's task says that they need a command for it", async () => {
  await workerFor("other");
  await client.circuits.put("commandless", { system: "external" });
  const taskId = await submit("commandless");
  expect((await shown("tasks", taskId)).match(/No .*?worker.*?\. Check that .*?file/g)).toEqual([
    "No worker can prove commandless. Check that a pool has a command for it in its --provers-file",
  ]);
  await client.tasks.cancel(taskId);
});

test("tasks says when failures with the same code have different messages", async () => {
  const worker = await workerFor("mixed");
  async function listAfterFailure(message: string): Promise<string> {
    await submit("mixed");
    await worker.fail(await worker.take(), message, { retryable: false });
    return shown("tasks", "--circuit", "mixed");
  }
  await listAfterFailure("no disk");
  expect(await listAfterFailure("no disk")).toMatch(/2 mixed tasks failed \(such as \w+\): crash: no disk/);
  expect(await listAfterFailure("no GPU")).toMatch(/3 mixed tasks failed .*messages differ.*crash: no GPU/);
});

test("a late result doesn't count its attempt twice", async () => {
  const worker = await workerFor("late");
  const taskId = await submit("late", { max_attempts: 1, max_runtime_ms: 1 });
  const leaseId = await worker.take();
  await eventually("it has timed out", async () => {
    await worker.report(leaseId, "proving");
    return (await client.tasks.get(taskId)).status === "failed";
  });
  const proof = await client.files.upload(new Uint8Array([1]));
  await client.workers.complete(leaseId, { worker_id: "late", proof });
  expect(await shown("tasks", taskId)).toMatch(/ completed\..*Attempts \(1 of 1 used\)/s);
});

test("status doesn't report a delayed task as waiting for a worker, even if other tasks are due", async () => {
  for (const name of ["due", "delayed"]) await client.circuits.put(name, { system: "external" });
  const delay = { delay_ms: 3_600_000 };
  const taskIds = [await submit("due"), await submit("due", delay), await submit("delayed", delay)];
  const text = await shown("status");
  expect(text).toContain("1 due task is waiting.");
  expect(text).not.toContain("delayed task");
  for (const taskId of taskIds) await client.tasks.cancel(taskId);
});

test("retry isn't suggested once the task's circuit is retired", async () => {
  await client.circuits.put("old", { system: "external" });
  const taskId = await submit("old");
  await client.tasks.cancel(taskId);
  expect(await shown("tasks", taskId)).toContain(`retry ${taskId}`);
  await shown("circuits", "remove", "old");
  const text = await shown("tasks", taskId);
  expect(text).not.toContain("retry");
  expect(text).toMatch(/^Circuit +old \(retired\)$/m);
});

test("after a machine fault, watch says that the task keeps waiting, and how to cancel it", async () => {
  const worker = await workerFor("faulty");
  const taskId = await submit("faulty");
  await worker.fail(await worker.take(), "no GPU", { cause: "machine" });
  expect(await watched(taskId, "keeps waiting for a working machine")).toContain(
    `cancel ${taskId} --url ${cluster.url}`,
  );
});

test("after a machine fault, submit --each says that its tasks keep waiting, and how to cancel them", async () => {
  const worker = await workerFor("many");
  const inputs = join(cluster.directory, "inputs.jsonl");
  writeFileSync(inputs, '{"n":1}\n');
  const each = started("submit", "many", "--each", inputs, "--out", join(cluster.directory, "out"));
  await worker.fail(await worker.take(), "no GPU", { cause: "machine" });
  await expect
    .poll(each.printed, { timeout: 10_000 })
    .toMatch(/keep waiting for a working machine.* cancel --circuit many/)
    .finally(async () => {
      await client.tasks.bulk({ action: "cancel", filter: { circuit: "many" } });
      await each.ended;
    });
  // Without the address, the command would cancel this circuit's tasks on another cluster.
  expect(each.printed()).toContain(`cancel --circuit many --url ${cluster.url}`);
});
