/** Tests the operator commands, and that untrusted text can't inject control characters into a terminal. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { timingSteps } from "../../cli/smoke/smoke-timings.ts";
import { withProgress } from "../../cli/terminal/progress.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { logLine } from "../../src/telemetry/log.ts";
import { withoutControls } from "../../src/telemetry/printable.ts";
import { createPoolLog } from "../../worker-sim/log.ts";
import { type Cluster, eventually, followersOf, ready, startCluster } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

const HOSTILE = "\u001b]0;x\u0007\nlevel=error FAKE\u009b\u202e größer";
const ESCAPED = String.raw`\u001b]0;x\u0007\nlevel=error FAKE\u009b\u202e größer`;
const WORKER = { worker_id: "gpu", boot_id: "boot" };

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { BENCH: "on", SLEEP_AFTER_MS: "500", TENANT: "separate" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(() => cluster.stop());

const output = async (...args: readonly string[]) => (await troika(...args, "--url", cluster.url)).output;

async function leased(data: string) {
  const { vk_hash } = await client.circuits.get("noop");
  await client.workers.register({
    ...WORKER,
    max_concurrent_tasks: 1,
    circuits: [{ name: "noop", vk_hash }],
  });
  await client.tasks.submit("noop", { data, max_attempts: 1 });
  const [lease] = await client.workers.pull("gpu", { ...WORKER, max: 1 });
  if (lease === undefined) throw new Error("the task was not granted");
  return lease;
}

test("smoke --thorough times commits, a leadership transfer and a wake-up", async () => {
  const { current_term } = await client.status();
  const printed = await troika("smoke", cluster.url, "--thorough", "--idle", "0", "--no-proof", "--json");
  const ms = expect.any(Number);
  expect(JSON.parse(printed.output).timings).toMatchObject({ commit_ms: ms, transfer_ms: ms, waking_ms: ms });
  expect((await client.status()).current_term).toBeGreaterThanOrEqual(current_term + 2);
});

test.each([
  [40, /"cloudflare".*"balanced" would also work/],
  [300, /"cloudflare".* ms$/],
  [700, /"geo"/],
])("for commits of %i ms, smoke recommends %s", async (commitMsMax, advice) => {
  expect(await timingSteps.profile({ timings: { round_trip_ms: 0, commit_ms_max: commitMsMax } })).toMatch(
    advice,
  );
});

test("errors, descriptions and events are escaped in terminals and logs, but unchanged in JSON", async () => {
  const { task_id, lease_id } = await leased("fails");
  await client.workers.fail(lease_id, { ...WORKER, error_code: "odd", message: HOSTILE, retryable: false });
  await client.circuits.put("odd", {
    system: "risc0",
    image_id: `0x${"11".repeat(32)}`,
    description: HOSTILE,
  });
  await client.events.append({ Critical: { Odd: { text: HOSTILE } } });
  const texts = [
    await output("watch", task_id).catch(String),
    logLine({ replica: "-", message: HOSTILE }, 0),
  ];
  createPoolLog("pool", (line) => texts.push(line))("failed", { error: HOSTILE });
  for (const args of [["tasks", task_id], ["tasks", "--json"], ["circuits"], ["events"]])
    texts.push(await output(...args));
  for (const text of texts) {
    // An error that is shown in full keeps its line breaks, with the continuation lines indented.
    expect(text.replaceAll(/\n +/g, "\\n")).toContain(ESCAPED);
    expect(text).not.toMatch(/^level=|(?!\n)\p{Cc}|\u202e/mu);
  }
  expect(JSON.parse(await output("tasks", task_id, "--json")).error).toContain(HOSTILE);
  expect(withoutControls(`\u001b[31mred${HOSTILE}`)).toBe("red\nlevel=error FAKE größer");
});

test("a draining worker can complete its task, and `proof --out` then saves the result", async () => {
  const { task_id, lease_id, public_inputs } = await leased("proved");
  const out = join(cluster.directory, "new", "my proof");
  await expect(output("proof", task_id, "--out", out)).rejects.toThrow(
    "has no proof, because its status is assigned",
  );
  await output("drain", "gpu");
  expect((await client.workers.get("gpu")).draining).toBe(true);
  await client.workers.complete(lease_id, { ...WORKER, proof: {}, public_inputs: public_inputs.map(String) });
  await output("proof", task_id, "--out", out);
  const saved = ["proof", "public"].map((name) =>
    JSON.parse(readFileSync(join(out, `${name}.json`), "utf8")),
  );
  expect(saved).toEqual([{}, public_inputs]);
});

test("cancel and retry accept a task ID or a filter, and never affect all tasks by accident", async () => {
  const submit = async (data: string) => (await client.tasks.submit("noop", { data, tags: [data] })).task_id;
  const ids = [await submit("a"), await submit("b")] as const;
  const statuses = () => Promise.all(ids.map(async (id) => (await client.tasks.get(id)).status));
  for (const args of [
    [],
    [ids[0], "--dry-run"],
    ["--tag", "", "--circuit", "noop"],
    ["--tag", "a", "--expected-count", "2"],
  ])
    await expect(output("cancel", ...args)).rejects.toMatchObject({ name: "Problem" });
  expect(await output("cancel", "--circuit", "noop", "--dry-run")).toMatch(/^2 matched, none changed/);
  await output("cancel", ids[0]);
  expect(await statuses()).toEqual(["cancelled", "pending"]);
  expect(await output("cancel", "--tag", "b")).toBe("1 matched, 1 canceled, 0 skipped.\n");
  await output("retry", ids[0]);
  expect(await statuses()).toEqual(["pending", "cancelled"]);
});

test("cluster --check fails while a replica is down, even with --json", async () => {
  await eventually("the check passes", () => output("cluster", "--check"));
  await cluster.fault((await followersOf(cluster))[0] ?? "", "stop");
  await expect(output("cluster", "--check", "--json")).rejects.toMatchObject({ exitCode: 1 });
  expect(await output("cluster")).not.toMatch(/^healthy/);
});

test("the cluster warns about a misspelled setting, but not about valid ones", () => {
  const warnings = cluster.logs.flatMap((line) => /the variable .*/.exec(line) ?? []);
  expect([...new Set(warnings)]).toEqual([
    "the variable TENANT is unknown and ignored; did you mean TENANTS?",
  ]);
});

test("logs warns if the log doesn't belong to the cluster at TROIKA_URL", async () => {
  const state = join(cluster.directory, "local");
  mkdirSync(join(state, "3", "logs"), { recursive: true });
  writeFileSync(join(state, "3", "logs", "router.log"), "");
  vi.stubEnv("TROIKA_URL", cluster.url);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect((await troika("logs", "router", "--state", state)).errors).toContain(
    "not of the cluster at TROIKA_URL",
  );
});

test("a long operation shows its progress on a terminal, and then clears the line", async () => {
  const written: string[] = [];
  const terminal = { isTTY: true, columns: 80, write: (text: string) => written.push(text) > 0 };
  await withProgress(
    "Importing",
    (report) => {
      report("line 7");
      return eventually("it is shown", async () => written.length > 0);
    },
    terminal,
  );
  expect([written[0], written.at(-1)]).toEqual([expect.stringContaining("Importing: line 7"), "\r\x1b[K"]);
});

test("a progress line with wide characters fits the terminal", async () => {
  const written: string[] = [];
  const terminal = { isTTY: true, columns: 20, write: (text: string) => written.push(text) > 0 };
  const shown = () => eventually("it is shown", async () => written.length > 0);
  await withProgress(`Uploading ${"证明".repeat(10)}`, shown, terminal);
  expect(written[0]).toBe("\r\x1b[KUploading 证明证明…");
});

test("workers finds a pool by ID, even if it has only command workers", async () => {
  const { vk_hash } = await client.circuits.get("noop");
  await client.workers.register({
    ...WORKER,
    worker_id: "box.noop",
    labels: { pool_id: "box" },
    max_concurrent_tasks: 1,
    circuits: [{ name: "noop", vk_hash }],
  });
  expect(await output("workers", "box")).toMatch(/^box\.noop +active/m);
  expect(await output("workers", "box.noop")).toMatch(/^box\.noop +active/m);
  await expect(output("workers", "bo")).rejects.toThrow("bo is not registered");

  const json = async (id: string) => JSON.parse(await output("workers", id, "--json"));
  expect(await json("box")).toMatchObject({ items: [{ worker_id: "box.noop" }] });
  expect(await json("box.noop")).toMatchObject({ worker_id: "box.noop" });
  await expect(json("bo")).rejects.toThrow("bo is not registered");
});
