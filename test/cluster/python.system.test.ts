/** Tests the unmodified worker from `examples/python` against a cluster whose leaders fail. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type Client, createClient, ExactNumber } from "../../src/client/index.ts";
import { pythonPath } from "../clients/python-path.ts";
import { freePort } from "../support/ports.ts";
import { type Cluster, eventually, leaderOf, ready, startCluster, startClusterForTest } from "./harness.ts";

const DIRECTORY = new URL("../../examples/python", import.meta.url);
const hasPython = spawnSync("python3", ["--version"]).status === 0;
/** An 89-bit prime, which is far too large to factor by trial division. */
const ENDLESS = new ExactNumber(String(2n ** 89n - 1n));

let cluster: Cluster;
let client: Client;
/** An address at which nothing listens. */
let closed: string;

function python(...args: readonly string[]) {
  return pythonAt(`${closed},${cluster.url}`, args);
}

function pythonAt(urls: string, args: readonly string[]) {
  const env = { ...process.env, TROIKA_URL: urls, PYTHONPATH: pythonPath(), PYTHONDONTWRITEBYTECODE: "1" };
  const child = spawn("python3", args, { cwd: DIRECTORY, env });
  const printed = { output: "", log: "" };
  child.stdout.on("data", (text) => (printed.output += text));
  child.stderr.on("data", (text) => (printed.log += text));
  const ended = once(child, "close").then(([code]) => ({ code, ...printed }));
  onTestFinished(async () => {
    child.kill("SIGTERM");
    await ended;
  });
  const logs = (text: string) => eventually(`it logs ${text}`, async () => printed.log.includes(text));
  return { child, ended, logs };
}

/** Stops the leader, runs `meanwhile`, waits for a new leader, and restarts the old one. */
async function failLeader(meanwhile: () => unknown = () => undefined): Promise<void> {
  const leader = await leaderOf(cluster);
  await cluster.fault(leader, "stop");
  await meanwhile();
  await eventually("another replica leads", async () => (await leaderOf(cluster)) !== leader);
  await cluster.fault(leader, "start");
}

describe.skipIf(!hasPython)("the Python examples", { timeout: 120_000 }, () => {
  beforeAll(async () => {
    cluster = await startCluster({ variables: { LEASE_MS: "1500" } });
    await ready(cluster);
    client = createClient({ url: cluster.url });
    closed = `http://127.0.0.1:${await freePort()}`;
    for (const name of ["factors", "faults"]) await client.circuits.put(name, { system: "external" });
  });
  afterAll(() => cluster.stop());

  test("a task with a 64-bit input is submitted, proved and fetched despite a leader failure", async () => {
    const program = [
      "import json, sys, troika",
      "client = troika.Client.from_env()",
      "task = client.submit('factors', json.loads(sys.argv[1]))",
      "print('submitted', file=sys.stderr)",
      "sys.stdout.buffer.write(client.call('GET', '/api/v1/files/' + task.wait().proof['file_id']))",
    ].join("\n");
    const submitter = python("-c", program, '{"n": 18446744073709551615}');
    await submitter.logs("submitted");
    await failLeader(() => void python("worker.py", "factors"));
    expect(await submitter.ended).toMatchObject({
      code: 0,
      output: '{"factors": [3, 5, 17, 257, 641, 65537, 6700417]}\n',
    });
    expect(await python("-c", program, '{"n": 1}').ended).toMatchObject({
      code: 1,
      log: expect.stringMatching(/failed: .* invalid-input: the task must have an integer n/),
    });
  });

  test("the worker keeps its lease during a failover, stops a canceled proof, and releases its task on SIGTERM", async () => {
    const worker = python("worker.py", "factors");
    const submitted = async (nonce: number): Promise<string> =>
      (await client.tasks.submit("factors", { input: { n: ENDLESS, nonce } })).task_id;
    const hasProgress = (taskId: string) =>
      eventually(
        "the leader knows the progress",
        async () => (await client.tasks.get(taskId)).progress !== undefined,
      );
    const first = await submitted(1);
    await hasProgress(first);
    await failLeader();
    await hasProgress(first);
    expect(await client.tasks.get(first)).toMatchObject({ status: "in_progress", attempt: 1 });
    await client.tasks.cancel(first);
    await worker.logs(`stopped ${first}`);

    const second = await submitted(2);
    await hasProgress(second);
    worker.child.kill("SIGTERM");
    expect((await worker.ended).code).toBe(0);
    expect(await client.tasks.get(second)).toMatchObject({ status: "pending", attempts_spent: 0, losses: 0 });
  });

  test("workers and their proofs survive a restore, whether or not the backup includes the lease", async (context) => {
    const options = { variables: { REPLICAS: "1", LEASE_MS: "1500" } };
    const [old, restored] = await Promise.all([
      startClusterForTest(context, options),
      startClusterForTest(context, options),
    ]);
    const before = createClient({ url: old.url });
    const after = createClient({ url: restored.url });
    // Each proof consumes one line from stdin, so proving a task twice would hang.
    const program = [
      "import sys, worker",
      "class Telling(worker.Worker):",
      "  def ask(self, *args, **options):",
      "    answer = super().ask(*args, **options)",
      "    worker.log(str(answer))",
      "    return answer",
      "def prove(attempt):",
      "  result = input().encode()",
      "  return None if attempt.stop.is_set() else result",
      "Telling(sys.argv[1], prove).run()",
    ].join("\n");
    const start = (circuit: string) => pythonAt(`${old.url},${restored.url}`, ["-c", program, circuit]);
    for (const name of ["early", "late", "idle"]) await before.circuits.put(name, { system: "external" });
    const first = await before.tasks.submit("early", { input: {} });
    const second = await before.tasks.submit("late", { input: {} });
    const [early, idle] = [start("early"), start("idle")];
    await Promise.all([early.logs("'continue'"), idle.logs("registered")]);
    const backup = await (await old.fetch("/api/v1/cluster/export")).text();
    const late = start("late");
    await late.logs("'continue'");

    await old.stop();
    await Promise.all([early, late, idle].map((worker) => worker.logs("waiting: circuit-unknown")));
    early.child.stdin.write("early\n");
    await early.logs(`kept ${first.task_id}`);
    await after.cluster.import(backup);
    await late.logs("'lost'");
    late.child.stdin.write("late\n");
    const third = await after.tasks.submit("idle", { input: {} });
    idle.child.stdin.write("idle\n");
    await late.logs(`kept ${second.task_id}`);
    for (const { task_id } of [first, second, third])
      await eventually(
        "it is completed",
        async () => (await after.tasks.get(task_id)).status === "completed",
      );
  });

  test("a failure report includes its cause", async () => {
    const program = [
      "import builtins, worker",
      "def prove(attempt): raise getattr(builtins, attempt.lease['input']['error'])()",
      "worker.Worker('faults', prove).run()",
    ];
    const { vk_hash } = await client.circuits.get("faults");
    const another = { worker_id: "another", boot_id: "1", max_concurrent_tasks: 1, capabilities: ["files"] };
    const causes = { ValueError: undefined, ConnectionError: "transient", MemoryError: "machine" };
    for (const [error, cause] of Object.entries(causes)) {
      // Start a new worker for each error, because one that keeps failing would be paused.
      const worker = python("-c", program.join("\n"));
      await worker.logs("registered");
      await client.workers.register({ ...another, circuits: [{ name: "faults", vk_hash }] });
      const { task_id } = await client.tasks.submit("faults", { input: { error } });
      await worker.logs(`failed ${task_id}`);
      worker.child.kill("SIGTERM");
      await worker.ended;
      const [attempt] = (await client.tasks.attempts(task_id)).items;
      expect([attempt?.cause, attempt?.error]).toEqual([cause, expect.stringContaining(error)]);
      await client.tasks.cancel(task_id);
    }
  });
});
