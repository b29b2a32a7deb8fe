/**
 * Tests what circuit-limited tokens, backup tokens and other provers' tokens can access on a real cluster.
 *
 * `ann` and `gpu` each have a second, circuit-limited token with the same name, as they might after a
 * rotation. Tokens with the same name own the same records, so only the circuit limit can hide those records
 * from the limited token.
 */
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool } from "../../worker-sim/pool/pool.ts";
import { troika } from "../cli/in-process.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { hashOfStored, seededBytes } from "../files/support.ts";
import { tokenEntryOf } from "../support/tokens.ts";

const MINE = ["open-*", "preimage"];
const TROIKA_TOKENS = JSON.stringify([
  tokenEntryOf("root", "operator"),
  tokenEntryOf("night", "backup"),
  tokenEntryOf("ann", "submitter"),
  tokenEntryOf("ann", "submitter", MINE, "ann-limited"),
  tokenEntryOf("bob", "submitter"),
  tokenEntryOf("gpu", "prover"),
  tokenEntryOf("gpu", "prover", MINE, "gpu-limited"),
  tokenEntryOf("rig", "prover"),
  tokenEntryOf("own", "prover", ["own-*"]),
  tokenEntryOf("eye", "viewer", MINE),
]);

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({
    variables: { TROIKA_TOKENS, REQUEST_LOG: "failed", LEASE_MS: "600000", INPUT_RETENTION: "until-deleted" },
  });
  await ready(cluster);
});
afterAll(() => cluster.stop());

const as = (token: string): Client => createClient({ url: cluster.url, token, retry_for_ms: 5_000 });
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const upload = (token: string, seed: string) => as(token).files.upload(seededBytes(seed, 100));
const refusal = (call: Promise<unknown>) =>
  call.then(
    () => "accepted",
    ({ code }) => code,
  );
const submit = async (token: string, circuit: string, more: object = {}) =>
  (await as(token).tasks.submit(circuit, { input: { n: randomUUID() }, ...more })).task_id;

/** Registers two new circuits. The limited tokens may use only the first. */
async function circuitsFor(name: string): Promise<readonly [string, string]> {
  const names = [`open-${name}`, `secret-${name}`] as const;
  for (const circuit of names) await as("root").circuits.put(circuit, { system: "external" });
  return names;
}

async function register(token: string, workerId: string, names: readonly string[]) {
  const circuits = [];
  for (const name of names) circuits.push({ name, vk_hash: (await as("root").circuits.get(name)).vk_hash });
  const able = { capabilities: ["files"], reads_parents: true };
  return as(token).workers.register({
    worker_id: workerId,
    boot_id: "b",
    max_concurrent_tasks: 9,
    circuits,
    ...able,
  });
}

const pull = (token: string, workerId: string) =>
  as(token).workers.pull(workerId, { boot_id: "b", max: 1, wait: 0 });

/** Completes the next task of the circuit, and returns its result file. */
async function prove(circuit: string) {
  await register("gpu", circuit, [circuit]);
  const [lease] = await pull("gpu", circuit);
  const result = await upload("gpu", `result of ${circuit}`);
  const proof = { file_id: result.file_id };
  await as("gpu").workers.complete(String(lease?.lease_id), { worker_id: circuit, proof });
  return result;
}

test("responses to a limited token never mention another circuit's tasks, files, workers or events", async () => {
  const [open, secret] = await circuitsFor("reads");
  await circuitsFor("reads-too");
  const input = await upload("ann", "secret input");
  const done = await submit("ann", secret, { files: { input }, tags: ["secret-tag"] });
  const result = await prove(secret);
  const waiting = await submit("bob", secret);
  const own = await submit("ann-limited", open);
  await as("bob").events.append({ Critical: { SecretEvent: {} } });
  const hidden = [
    secret,
    done,
    waiting,
    input.file_id,
    input.sha256,
    result.file_id,
    "secret-tag",
    "SecretEvent",
  ];
  const lists = ["tasks", `tasks?circuit=${secret}`, "tasks?status=pending", "files", "workers", "circuits"]
    .concat(
      "circuits?limit=1&cursor=p",
      "overview",
      "cluster",
      "session",
      "history",
      "operations",
      `tasks/${own}/relatives`,
    )
    .map((path) => `/api/v1/${path}`)
    .concat("/events?include=system", "/events", "/status", "/health", "/metrics");
  const singles = ["", "/attempts", "/proof", "/relatives", "/pipeline", "/result", "?wait=5"]
    .map((end) => `tasks/${done}${end}`)
    .concat(`files/${input.file_id}`, `files/${result.file_id}`, `workers/${secret}`);
  const read = async (token: string, path: string) => cluster.fetch(path, { headers: bearer(token) });
  const all = async (token: string) =>
    (await Promise.all(lists.map(async (path) => (await read(token, path)).text()))).join("\n");

  const unlimited = await all("ann");
  expect(hidden.filter((word) => !unlimited.includes(word))).toEqual([]);
  for (const token of ["ann-limited", "eye"]) {
    const seen = await all(token);
    expect(hidden.filter((word) => seen.includes(word))).toEqual([]);
    expect(seen).toContain(`"task.created":{"task_id":"${own}"`);
    for (const path of singles) {
      expect([path, (await read("root", `/api/v1/${path}`)).status]).toEqual([path, 200]);
      expect([path, (await read(token, `/api/v1/${path}`)).status]).toEqual([path, 404]);
    }
    const waited = await cluster.post(
      "/api/v1/tasks/batch/wait",
      { task_ids: [done, waiting] },
      bearer(token),
    );
    expect(waited.body).toMatchObject({ ended: [], not_found: [done, waiting] });
  }
});

test("an event stream includes only the token's circuits", async () => {
  const [open, secret] = await circuitsFor("stream");
  const headers = { ...bearer("eye"), accept: "text/event-stream" };
  const { body } = await cluster.fetch("/events?include=system&after=latest", { headers });
  await submit("ann", secret);
  await cluster.post("/events", { event: { Ephemeral: { Secret: {} } } }, bearer("ann"));
  const last = await submit("ann", open);
  let text = "";
  for await (const piece of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += piece;
    if (text.includes(last)) break;
  }
  expect(text).toContain(last);
  expect(text).not.toMatch(/secret/i);
});

test("a limited submitter can't submit, change or depend on another circuit's tasks", async () => {
  const [open, secret] = await circuitsFor("writes");
  const input = await upload("ann", "another input");
  const items = [{ circuit: secret, input: { n: 1 }, files: { input }, tags: ["writes"] }];
  const key = { idempotency_key: "first" };
  const [first] = (await as("ann").tasks.batch(items, key)).items;
  const parent = first && "task_id" in first ? first.task_id : "";
  const child = await submit("ann", open, { after: { parent }, tags: ["writes"] });
  const { tasks, files } = as("ann-limited");

  expect(await refusal(submit("ann-limited", secret))).toBe("circuit-not-allowed");
  expect(await refusal(tasks.batch(items, key))).toBe("circuit-not-allowed");
  expect(await refusal(submit("ann-limited", open, { after: { parent } }))).toBe("task-not-found");
  expect(await refusal(submit("ann-limited", open, { files: { input } }))).toBe("file-not-found");
  expect(await refusal(files.delete(input.file_id))).toBe("file-not-found");
  for (const change of [tasks.cancel, tasks.retry, tasks.delete])
    expect(await refusal(change(parent))).toBe("task-not-found");
  expect((await tasks.relatives(child)).parents).toEqual([{ name: "parent", task_id: parent }]);
  const bulk = { action: "cancel", filter: { tag: "writes" } } as const;
  expect(await tasks.bulk(bulk)).toMatchObject({ matched: 1, changed: 1, skipped: 0 });
  await as("ann").tasks.cancel(parent);
  await expect(tasks.retry(child)).rejects.toThrow("this token excludes its circuit");

  // Knowing a file's hash doesn't grant access to it, but a token that uploads the same bytes can use them.
  const { sha256, bytes } = input;
  const announced = await cluster.post("/api/v1/files", { sha256, bytes }, bearer("ann-limited"));
  expect(announced.body).toMatchObject({ complete: false, missing: [0] });
  const copy = await upload("ann-limited", "another input");
  await submit("ann-limited", open, { files: { input: copy } });
  expect(await hashOfStored(as("ann-limited"), copy.file_id)).toBe(sha256);
  expect((await upload("ann-limited", "another input")).file_id).toBe(copy.file_id);
});

test("pipelines, warnings and worker errors reveal nothing about a step in another circuit", async () => {
  const [open, secret] = await circuitsFor("steps");
  const deadline = new Date(Date.now() + 3_600_000).toISOString();
  const parent = await submit("ann", secret, { deadline });
  const step = { input: { n: 1 }, after: { parent }, tags: ["steps"] };
  const middle = await submit("ann", open, step);
  const last = await submit("ann", secret, { after: { middle } });
  await register("gpu", "steps", [secret]);
  const seenBy = async (submitter: string, prover: string) => {
    const { tasks } = as(submitter);
    return JSON.stringify([
      await tasks.submit(open, { ...step, input: { n: randomUUID() } }).catch(({ code }) => code),
      await tasks.bulk({ action: "cancel", filter: { tag: "steps" }, dry_run: true }),
      ...[await tasks.pipeline(middle), await tasks.relatives(middle), await tasks.get(middle)],
      await as(prover)
        .workers.get("steps")
        .then(({ failing }) => failing),
    ]);
  };
  const blocked = [await seenBy("ann", "gpu"), await seenBy("ann-limited", "gpu-limited")];
  const [lease] = await pull("gpu", "steps");
  const failure = {
    error_code: "not-started",
    message: "secret words",
    retryable: true,
    cause: "machine",
  } as const;
  await as("gpu").workers.fail(String(lease?.lease_id), { worker_id: "steps", ...failure });
  await as("ann").tasks.cancel(parent);
  const failed = [await seenBy("ann", "gpu"), await seenBy("ann-limited", "gpu-limited")];

  const hidden = [secret, last, deadline, "would fail", "secret words"];
  const found = [0, 1].map((nth) => hidden.filter((word) => `${blocked[nth]}${failed[nth]}`.includes(word)));
  expect(found).toEqual([hidden, []]);
});

test("a limited prover can access only its own circuits, plus the parent results of its leased tasks", async () => {
  const [open, secret] = await circuitsFor("parents");
  const [key, program] = [await upload("root", "open key"), await upload("root", "secret key")];
  await as("root").circuits.put("open-key", { system: "external", artifacts: { key } });
  await as("root").circuits.put("secret-key", { system: "external", artifacts: { key: program } });
  const parent = await submit("ann", secret);
  const result = await prove(secret);
  await submit("ann", secret, { priority: 9 });
  const limited = as("gpu-limited");

  expect(await register("gpu-limited", "parents", [open, secret])).toMatchObject({
    circuits: [open],
    warnings: [`the token gpu is limited to the circuits open-*, preimage, which excludes ${secret}`],
  });
  expect(await pull("gpu-limited", "parents")).toEqual([]);
  expect(await hashOfStored(limited, key.file_id)).toBe(key.sha256);
  for (const { file_id } of [program, result])
    expect(await refusal(hashOfStored(limited, file_id))).toBe("file-not-found");
  expect(await refusal(limited.files.result(parent))).toBe("task-not-found");

  const input = await upload("ann", "input of the child");
  const child = await submit("ann", open, { after: { parent }, files: { input } });
  const [lease] = await pull("gpu-limited", "parents");
  expect(lease?.task_id).toBe(child);
  expect(await limited.files.result(parent)).toMatchObject({ file: { file_id: result.file_id } });
  for (const { file_id, sha256 } of [input, result])
    expect(await hashOfStored(limited, file_id)).toBe(sha256);
  const proof = { file_id: (await upload("gpu-limited", "result of the child")).file_id };
  await limited.workers.complete(String(lease?.lease_id), { worker_id: "parents", proof });
  expect(await refusal(hashOfStored(limited, result.file_id))).toBe("file-not-found");
});

test("a worker whose token is newly limited can deliver its current proof, but gets no more tasks from excluded circuits", async () => {
  const [open, secret] = await circuitsFor("rotation");
  const input = await upload("ann", "leased input");
  const taskId = await submit("ann", secret, { files: { input } });
  await register("gpu", "rotation", [open, secret]);
  const leaseId = String((await pull("gpu", "rotation"))[0]?.lease_id);
  await submit("ann", secret);
  const limited = as("gpu-limited");

  expect(await refusal(pull("gpu-limited", "rotation"))).toBe("worker-unknown");
  expect(await refusal(hashOfStored(limited, input.file_id))).toBe("file-not-found");
  expect((await register("gpu-limited", "rotation", [open, secret])).leases).toEqual([]);
  // A pull for more than the free slots would normally resend the leases that no heartbeat has listed.
  expect(await limited.workers.pull("rotation", { boot_id: "b", max: 9, wait: 0 })).toEqual([]);
  const leases = [{ lease_id: leaseId, progress: 0.5 }];
  const beat = await limited.workers.heartbeat("rotation", { boot_id: "b", leases });
  expect(JSON.stringify(await as("gpu").workers.get("rotation"))).toContain("0.5");
  expect(JSON.stringify(await limited.workers.get("rotation"))).not.toContain(taskId);
  expect(beat.leases).toMatchObject([{ directive: "continue" }]);
  const proof = { file_id: (await upload("gpu-limited", "late result")).file_id };
  await limited.workers.complete(leaseId, { worker_id: "rotation", proof });
  expect((await as("ann").tasks.get(taskId)).status).toBe("completed");
});

test("a different prover token can deliver a worker's result, but can't pull its tasks even with the boot_id", async () => {
  const [open] = await circuitsFor("own");
  await submit("ann", open);
  await submit("ann", open);
  await register("gpu", "own", [open]);
  const leaseId = String((await pull("gpu", "own"))[0]?.lease_id);
  const { workers } = as("rig");

  expect(await refusal(pull("rig", "own"))).toBe("not-owner");
  expect(await refusal(workers.heartbeat("own", { boot_id: "b", leases: [] }))).toBe("not-owner");
  const opens = (token: string) =>
    new Promise((resolve) => {
      const url = `${cluster.url.replace("http", "ws")}/api/v1/workers/own/hints?boot_id=b`;
      const socket = new WebSocket(url, { headers: bearer(token) });
      socket.onerror = () => resolve(false);
      socket.onopen = () => {
        resolve(true);
        socket.close();
      };
    });
  expect([await opens("rig"), await opens("gpu")]).toEqual([false, true]);
  const proof = { file_id: (await upload("rig", "spooled result")).file_id };
  const completion = { worker_id: "own", proof, next: { boot_id: "b", max: 1 } };
  expect(await workers.complete(leaseId, completion)).toMatchObject({ status: "completed", leases: [] });
  expect((await as("gpu").workers.complete(leaseId, completion)).leases).toHaveLength(1);
});

/** Runs a pool with the token until the test finishes, and returns its mock log function. */
async function startPool(token: string, variables: Readonly<Record<string, string>>) {
  const directory = mkdtempSync(join(tmpdir(), "troika-limited-"));
  const env = {
    CONCURRENCY: "1",
    ARTIFACTS_DIR: directory,
    SPOOL_DIR: join(directory, "spool"),
    ...variables,
  };
  const [log, configuration, client] = [vi.fn(), readPoolConfiguration(env), as(token)];
  const pool = await createPool({ configuration, client, metrics: new PoolMetrics(), log, env });
  const running = pool.run();
  onTestFinished(async () => {
    pool.drain();
    await running;
    rmSync(directory, { recursive: true });
  });
  return log;
}

test("a pool logs the circuits that its token excludes, and proves a limited submitter's task", async () => {
  const log = await startPool("gpu-limited", { WORKER_ID: "pool", CIRCUITS: "secret-a,preimage,open-typo" });
  await expect
    .poll(() => log.mock.calls, { timeout: 20_000 })
    .toContainEqual([
      expect.stringContaining("the token excludes circuits"),
      { excluded: "secret-a", limited_to: "open-*,preimage" },
      "warn",
    ]);
  expect(log.mock.calls).toContainEqual([
    expect.stringContaining("the cluster does not have"),
    { unknown: "open-typo" },
  ]);
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", "ann-limited");
  onTestFinished(() => void vi.unstubAllEnvs());
  const { output } = await troika("submit", "preimage", '{"preimage":["1","2"]}', "--json");
  expect(JSON.parse(output)).toMatchObject({ status: "completed" });
  await expect(troika("submit", "merkle", '{"leaves":["01"]}')).rejects.toThrow("which excludes merkle");
});

test.each([
  ["gpu-limited", { WORKER_ID: "excluded-pool", CIRCUITS: "merkle" }, "warn"],
  ["own", { WORKER_ID: "early-pool" }, "info"],
])("a pool reports that the token %s leaves it nothing to prove", async (token, settings, level) => {
  const log = await startPool(token, settings);
  const report = () => log.mock.calls.find(([, fields]) => fields?.limited_to);
  await expect.poll(report, { timeout: 20_000 }).toBeDefined();
  expect(report()).toEqual([expect.stringContaining("nothing to prove"), expect.anything(), level]);
});

test("a pool does not warn of built-in circuits that its token excludes", async () => {
  const log = await startPool("own", { WORKER_ID: "quiet-pool" });
  await expect
    .poll(() => log.mock.calls.map(([message]) => message), { timeout: 20_000 })
    .toEqual(expect.arrayContaining(["registered", expect.stringContaining("the token")]));
  expect(log.mock.calls.filter(([, , level]) => level === "warn")).toEqual([]);
});

test("a backup token can read the export, every file and each task's owner", async () => {
  const [open] = await circuitsFor("backup");
  const input = await upload("ann", "backed up");
  const taskId = await submit("ann", open, { files: { input } });
  const exported = await cluster.fetch("/api/v1/cluster/export", { headers: bearer("night") });
  expect(await exported.text()).toContain(taskId);
  expect(await hashOfStored(as("night"), input.file_id)).toBe(input.sha256);
  expect(await refusal(as("night").files.delete(input.file_id))).toBe("role-not-allowed");

  for (const [token, owner] of [["root", "ann"], ["night", "ann"], ["bob"], ["eye"]]) {
    const { tasks } = as(String(token));
    expect((await tasks.get(taskId)).owner).toBe(owner);
    expect((await tasks.list({ circuit: open })).items.map((task) => task.owner)).toEqual([owner]);
  }
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", "root");
  onTestFinished(() => void vi.unstubAllEnvs());
  expect((await troika("tasks", "--circuit", open)).output).toMatch(/CIRCUIT +OWNER.*\n.* open-backup +ann /);
  expect((await troika("tasks", taskId)).output).toMatch(/^Owner +ann$/m);
});

test("each administrative action logs one audit line with the token's name, and routine requests log none", async () => {
  const from = cluster.logs.length;
  const [open] = await circuitsFor("log");
  const taskId = await submit("ann", open, { tags: ["log"] });
  await register("gpu", "log", [open]);
  await as("ann").tasks.cancel(taskId);
  await as("root").tasks.retry(taskId);
  await pull("gpu", "log");
  await as("ann").tasks.bulk({ action: "cancel", filter: { tag: "log" } });
  await as("ann").tasks.delete(taskId);
  await as("root").circuits.pause(open);
  await as("gpu").workers.drain("log");
  await as("root").workers.remove("log");
  await (await cluster.fetch("/api/v1/cluster/export", { headers: bearer("night") })).text();
  await cluster.post("/api/v1/cluster/leader/transfer", {}, bearer("root"));

  const lines = () => cluster.logs.slice(from).filter((line) => line.includes(" path="));
  await expect
    .poll(() => lines().map((line) => /token=(\w+) .* audit=(\w+)/.exec(line)?.slice(1).join(" ")))
    .toEqual([
      ...["root registerCircuit", "root registerCircuit", "ann cancelTask", "root retryTask"],
      ...["ann changeTasks", "ann deleteTask", "root pauseCircuit", "gpu drainWorker", "root removeWorker"],
      ...["night exportGroup", "root transferLeadership"],
    ]);
  expect(lines()[2]).toContain(taskId);
  expect(lines()[4]).toMatch(/action=cancel filter=.*log.* changed=1/);
});
