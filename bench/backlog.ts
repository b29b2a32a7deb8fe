/**
 * Benchmarks a backlog of large inputs, with the default limits and a 128 MB heap shared by the router and
 * three replicas. It fills the queue, kills and restarts the process, copies the state to a new replica, and
 * leases out every task. A run with a tenth of the tasks provides the baseline. Times are workerd's CPU time.
 * It needs disk space for four times the size of the inputs.
 *
 *     node bench/backlog.ts [--tasks 20000] [--bytes 60000]
 */
import { equal, ok } from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { ClusterController, REPLICAS } from "../test/support/cluster-controller.ts";
import { freePort } from "../test/support/ports.ts";
import { PRODUCT_TIMING } from "../test/support/timing.ts";
import { startWorkerd } from "../test/support/workerd.ts";
import { cpuMs, liveHeapBytes } from "./vitals.ts";

const { values: flags } = parseArgs({
  options: { tasks: { type: "string", default: "20000" }, bytes: { type: "string", default: "60000" } },
});
const LIMITED = new URL("../test/support/limited-worker.ts", import.meta.url);
const DATA = "ab".repeat(Number(flags.bytes) / 2);
const CIRCUIT = "large";
const BATCH = 10;
const WORKERS = 8;
const SLOTS = 100;
const SNAPSHOT_MS_MAX = 1_200_000;

async function fill({ client }: ClusterController, tasks: number): Promise<void> {
  await client.circuits.put(CIRCUIT, { system: "sp1", program_vkey: `0x00${"b".repeat(62)}` });
  for (let at = 0; at < tasks; at += BATCH) {
    const batch = Array.from({ length: Math.min(BATCH, tasks - at) }, (_, nth) => ({
      circuit: CIRCUIT,
      input: { number: at + nth, data: DATA },
    }));
    for (let again = true; again; ) {
      const problems = (await client.tasks.batch(batch)).items.flatMap((item) =>
        "problem" in item ? item.problem : [],
      );
      for (const { retryable, code, detail } of problems) ok(retryable && code !== "overloaded", detail);
      again = problems.length > 0;
    }
  }
}

/**
 * Replaces a follower and makes the new replica the leader, so that tasks are then served from its copy of
 * the state.
 */
async function replaceFollower(group: ClusterController): Promise<void> {
  const { client } = group;
  const leader = await group.leader();
  const nodeId = REPLICAS.find((name) => name !== leader) ?? "";
  const applied = async (name: string): Promise<number> => Number((await client.status(name)).applied_index);
  const index = await applied(leader);
  await client.cluster.remove(nodeId);
  await client.cluster.add({ node_id: nodeId });
  for (
    const end = Date.now() + SNAPSHOT_MS_MAX;
    !((await applied(nodeId).catch(() => 0)) > index);
    await pause(250)
  )
    ok(Date.now() < end, `${nodeId} does not catch up`);
  await client.cluster.promote(nodeId);
  await client.cluster.transferLeadership(nodeId);
}

/** Leases every task and checks its input. The tasks can't be proved, so each is then failed permanently. */
async function leaseAll({ client }: ClusterController, tasks: number): Promise<void> {
  const { vk_hash } = await client.circuits.get(CIRCUIT);
  const received = new Set<unknown>();
  const work = async (workerId: string): Promise<void> => {
    for (let boot = 0; ; boot++) {
      // Use a new boot ID each time, because a worker that fails all its tasks is paused.
      const bootId = `boot-${boot}`;
      await client.workers.register({
        worker_id: workerId,
        boot_id: bootId,
        max_concurrent_tasks: SLOTS,
        circuits: [{ name: CIRCUIT, vk_hash }],
      });
      const leases = await client.workers.pull(workerId, { boot_id: bootId, max: SLOTS });
      if (leases.length === 0) return;
      for (const { input } of leases) if (input.data === DATA) received.add(input.number);
      await Promise.all(
        leases.map(({ lease_id }) =>
          client.workers.fail(lease_id, { worker_id: workerId, error_code: "benchmark", retryable: false }),
        ),
      );
    }
  };
  await Promise.all(Array.from({ length: WORKERS }, (_, nth) => work(`worker-${nth}`)));
  equal(received.size, tasks);
}

async function measure(tasks: number): Promise<ReadonlyMap<string, number>> {
  const port = await freePort();
  const workerd = await startWorkerd(PRODUCT_TIMING, [`--inspector-addr=127.0.0.1:${port}`], LIMITED, [
    "--max-heap-size=128",
  ]);
  const group = new ClusterController(workerd.url);
  const figures = new Map<string, number>();
  const step = async (name: string, run: () => Promise<unknown>): Promise<void> => {
    const { pid } = workerd;
    const before = cpuMs(pid);
    await run();
    const ms = cpuMs(workerd.pid) - (workerd.pid === pid ? before : 0);
    await group.client.cluster.checkpoint();
    const heapMb = (await liveHeapBytes(port)) / 1e6;
    figures.set(`${name}, ms per task`, ms / tasks).set(`${name}, live heap in MB`, heapMb);
    console.error(`${tasks} tasks, ${name}: ${ms} ms, ${heapMb.toFixed(1)} MB`);
  };
  try {
    await group.ready();
    await step("submit", () => fill(group, tasks));
    await step("restart", async () => {
      await workerd.kill();
      await workerd.start();
      await group.client.tasks.list({ limit: 1 });
      await group.ready();
    });
    await step("snapshot", () => replaceFollower(group));
    ok(
      workerd.logs.some((line) => line.includes("snapshot: installed")),
      "no snapshot was needed: use more tasks",
    );
    await step("hand out", () => leaseAll(group, tasks));
    equal(
      workerd.logs.find((line) => /stopping this instance|heap limit/.test(line)),
      undefined,
    );
    return figures;
  } catch (error) {
    console.error(workerd.logs.slice(-20).join("\n"));
    throw error;
  } finally {
    await workerd.close();
  }
}

const many = Number(flags.tasks);
const few = Math.round(many / 10);
const [small, large] = [await measure(few), await measure(many)];
console.log(`| | ${few} tasks | ${many} tasks | ratio |\n|---|---|---|---|`);
for (const [name, value] of large) {
  const base = small.get(name) ?? Number.NaN;
  console.log(`| ${name} | ${[base, value, value / base].map((one) => one.toFixed(2)).join(" | ")} |`);
}
