/**
 * Tests autoscaling with real pools and a simulated KEDA ScaledJob. The autoscaler reads only
 * `troika_circuit_wanted_slots`, starts pools until that many are running, and never stops one.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { eventually } from "../support/eventually.ts";
import { type Machine, PROVE, PROVE_SLOWLY, startFleet } from "./fleet.ts";

const POOLS_MAX = 3;
const PREEMPTED = 2;
const NOTICE_MS = 2_000;
const POLL_MS = 200;
let cluster: Cluster;

beforeAll(async () => {
  const variables = { LEASE_MS: "2000", SLEEP_AFTER_MS: "500", SCALING_TARGET_MS: "3000" };
  cluster = await startCluster({ variables }, ZKVM_WORKER);
  await ready(cluster);
});
afterAll(() => cluster.stop());

async function sample(series: string): Promise<number> {
  const lines = (await (await cluster.fetch("/metrics")).text()).split("\n");
  const line = lines.find((one) => one.startsWith(series));
  if (line === undefined) throw new Error(`/metrics has no ${series}`);
  return Number(line.split(" ").at(-1));
}

test("an autoscaled fleet grows from zero, survives preemptions, proves all tasks and scales back to zero", async (context) => {
  const fleet = await startFleet({ url: cluster.url }, context);
  const wanted = () => sample(`troika_circuit_wanted_slots{circuit="${fleet.circuit}"}`);
  const machines: Machine[] = [];
  const running = () => machines.filter(({ runs }) => runs).length;
  const preemptions: Promise<void>[] = [];
  let largest = 0;

  async function preempt(machine: Machine): Promise<void> {
    await eventually("the cluster knows that the machine proves", async () => {
      const attempts = await Promise.all(taskIds.map((taskId) => fleet.client.tasks.attempts(taskId)));
      const own = attempts
        .flatMap(({ items }) => items)
        .filter(({ worker_id }) => worker_id.startsWith(`${machine.env.WORKER_ID}.`));
      return own.some(({ proving_at }) => proving_at !== undefined);
    });
    void machine.stop("SIGTERM");
    await machine.logs("draining");
    await sleep(NOTICE_MS);
    await machine.stop("SIGKILL");
  }

  async function scale(): Promise<number> {
    const slots = await wanted();
    while (running() < Math.min(slots, POOLS_MAX)) {
      // The first machines are preempted mid-proof. On the others, a proof takes longer than IDLE_EXIT_MS.
      const isSpot = machines.length < PREEMPTED;
      const env = {
        WORKER_ID: `machine-${machines.length}`,
        IDLE_EXIT_MS: "2000",
        DRAIN_MS: isSpot ? "600000" : "0",
      };
      const machine = await fleet.machine(isSpot ? PROVE_SLOWLY : `sleep 2.5; ${PROVE}`, { env });
      machines.push(machine.start());
      if (isSpot) preemptions.push(preempt(machine));
    }
    largest = Math.max(largest, running());
    return slots;
  }

  expect(await scale()).toBe(0);
  const taskIds = await Promise.all(Array.from({ length: 6 }, () => fleet.submit({ max_attempts: 1 })));
  while ((await scale()) > 0 || running() > 0) await sleep(POLL_MS, undefined, { signal: context.signal });
  await Promise.all(preemptions);

  expect(largest).toBe(POOLS_MAX);
  const attempts = [];
  for (const taskId of taskIds) {
    expect(await fleet.client.tasks.get(taskId)).toMatchObject({ status: "completed", attempts_spent: 0 });
    attempts.push(...(await fleet.outcomes(taskId)));
  }
  // A preempted attempt normally ends as "worker-lost". It ends as "missing" if the worker's socket stayed
  // open after its last heartbeat.
  const lost = attempts.filter((outcome) => outcome === "worker-lost" || outcome === "missing");
  expect(lost, attempts.join()).toHaveLength(PREEMPTED);
  for (const { log } of machines.slice(PREEMPTED)) {
    expect(log).toContain("no work, so the pool is exiting");
    expect(log).toMatch(/draining.*held\W+0/);
  }

  await eventually("the cluster is idle", async () => (await sample("consensus_asleep")) === 1);
  expect(await wanted()).toBe(0);
  expect(await sample(`troika_circuit_slots{circuit="${fleet.circuit}"}`)).toBe(0);
  expect(await sample("consensus_asleep")).toBe(1);
}, 120_000);
