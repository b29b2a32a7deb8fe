/**
 * Follows one task through the HTTP API. It is submitted, leased, proved for real, verified and committed on
 * every replica, and snarkjs accepts the proof. The pool has its own tests.
 */
import { groth16 } from "snarkjs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import type { Proved } from "../../worker-sim/contract/prover.ts";
import { startSnarkjs } from "../worker-sim/snarkjs.ts";
import { type Cluster, eventually, healthyResponse, leaderOf, ready, startCluster } from "./harness.ts";
import { attemptsOf, prove, submitTask, TestProver, taskOf } from "./provers.ts";
import { prover } from "./shared-prover.ts";

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[1-8][0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;
const LEAVES = [
  "0x1234567890abcdef1234567890abcdef1234567890abcdef1234567890abcdef",
  "0xfedcba0987654321fedcba0987654321fedcba0987654321fedcba0987654321",
];

let cluster: Cluster;
let worker: TestProver;
/** On a busy machine, a proof can outlast a lease. So the worker sends heartbeats, as a real one does. */
let heartbeats: NodeJS.Timeout | undefined;
const leaseIds: string[] = [];
const sentHeartbeats: Promise<unknown>[] = [];

/** The task that the first test submits and the later tests use. */
let taskId: string;
let offer: LeaseOffer;
let proved: Proved;

beforeAll(async () => {
  cluster = await startCluster({ variables: { LOCAL_PORT_BASE: "8090" } });
  await ready(cluster);
  worker = new TestProver(cluster, "prover-1", 2);
  await startSnarkjs();
});
afterAll(async () => {
  clearInterval(heartbeats);
  await Promise.all(sentHeartbeats).finally(() => cluster.stop());
});

describe("from a task to an accepted proof", () => {
  test("a task with two leaves is accepted with 202 and is pending", async () => {
    const { status, body, headers } = await cluster.post("/api/v1/tasks/merkle", {
      leaves: LEAVES,
      leaf_index: 0,
    });
    expect(status).toBe(202);
    expect(body).toEqual({
      success: true,
      task_id: expect.stringMatching(UUID),
      status: "pending",
      message: expect.any(String),
      request_id: headers.get("x-request-id"),
    });
    taskId = String(body.task_id);
    expect(headers.get("location")).toBe(`/api/v1/tasks/${taskId}`);
    const task = await taskOf(cluster, taskId);
    expect(task).toMatchObject({ success: true, status: "pending", circuit_type: "merkle_proof" });
    expect(task).not.toHaveProperty("proof");
    expect(task).not.toHaveProperty("started_at");
  });

  test("a prover registers, pulls the task and reports that it has begun", async () => {
    const registered = await worker.register();
    expect(registered.status).toBe(201);
    expect(registered.body).toMatchObject({
      lease_ms: 30_000,
      heartbeat_interval_ms: 10_000,
      circuits: ["merkle"],
      leases: [],
    });
    expect((await worker.register()).status).toBe(200);

    const asked = Date.now();
    offer = await worker.takeOne();
    expect(offer).toMatchObject({
      task_id: taskId,
      attempt: 1,
      circuit: "merkle",
      input: { leaves: LEAVES, leaf_index: 0, blinding: expect.any(String), context: expect.any(String) },
    });
    expect(Date.parse(offer.expires_at)).toBeGreaterThan(asked + 30_000);
    expect(await taskOf(cluster, taskId)).toMatchObject({
      status: "assigned",
      worker_id: "prover-1",
      started_at: expect.any(String),
    });

    const beaten = await worker.heartbeat([offer.lease_id]);
    expect(beaten.body.leases).toEqual([
      { lease_id: offer.lease_id, directive: "continue", expires_at: expect.any(String) },
    ]);
    expect(beaten.body.missing).toEqual([]);
    leaseIds.push(offer.lease_id);
    heartbeats = setInterval(() => sentHeartbeats.push(worker.heartbeat(leaseIds)), 10_000);
    await eventually(
      "the task is in progress",
      async () => (await taskOf(cluster, taskId)).status === "in_progress",
    );
  });

  test("a real proof is verified and completes the task", async () => {
    proved = await prove(prover, offer);
    const { status, body } = await worker.complete(offer.lease_id, proved, { duration_ms: 1.4 });
    expect(status).toBe(200);
    expect(body).toMatchObject({ status: "completed", task_id: taskId, leases: [] });
    expect(body).not.toHaveProperty("duplicate");
    expect(body).not.toHaveProperty("accepted_late");

    const response = await cluster.json(`/api/v1/tasks/${taskId}`);
    expect(response.body).toMatchObject({
      status: "completed",
      circuit_type: "merkle_proof",
      proof: proved.proof,
      public_inputs: proved.public_inputs,
      merkle_root: `0x${BigInt(proved.public_inputs[0] ?? "")
        .toString(16)
        .padStart(64, "0")}`,
      worker_id: "prover-1",
      attempt: 1,
      attempts_spent: 0,
      completed_at: expect.any(String),
    });
    expect(response.text.match(/"status":/g)).toHaveLength(1);
    const [attempt] = await attemptsOf(cluster, taskId);
    expect(attempt).toMatchObject({ attempt: 1, worker_id: "prover-1", outcome: "completed", proved_ms: 1 });
    expect(attempt?.verified_ms).toBeGreaterThan(0);
    const { created_index = 0, ended_index = 0 } = await taskOf(cluster, taskId);
    expect(created_index).toBeGreaterThan(0);
    expect(attempt?.granted_index).toBeGreaterThan(created_index);
    expect(attempt?.granted_index).toBeLessThan(ended_index);
    expect(attempt?.ended_index).toBe(ended_index);
  });

  test("snarkjs itself verifies the published proof with the published key", async () => {
    const { body: circuit } = await cluster.json("/api/v1/circuits/merkle");
    const { body: published } = await cluster.json(`/api/v1/tasks/${taskId}/proof`);
    expect(published).toEqual(proved.proof);
    const { public_inputs } = await taskOf(cluster, taskId);
    expect(await groth16.verify(circuit.verifying_key, public_inputs ?? [], published)).toBe(true);
    const files = await Promise.all(
      ["verification_key", "public", "proof"].map(async (file) => {
        const reply = await cluster.json<unknown>(`/api/v1/tasks/${taskId}/proof?file=${file}`);
        expect(reply.headers.get("content-disposition")).toBe(`attachment; filename="${file}.json"`);
        return reply.body;
      }),
    );
    const [key, signals, proof] = files;
    expect([key, signals, proof]).toEqual([circuit.verifying_key, public_inputs, published]);

    const check = (inputs: unknown) =>
      cluster.post("/api/v1/proofs/verify", { circuit: "merkle", proof: published, public_inputs: inputs });
    expect((await check(public_inputs)).body).toMatchObject({ valid: true });
    expect((await check(["1", "2", "3"])).body).toMatchObject({ valid: false, reason: expect.any(String) });
  });

  test("the result is applied on all three replicas", async () => {
    const { body: status } = await cluster.json("/status");
    for (const name of cluster.names) {
      await eventually(`${name} has applied ${status.commit_index}`, async () => {
        const own = await cluster.json(`/replicas/${name}/status`);
        return Number(own.body.applied_index) >= Number(status.commit_index);
      });
      const stale = await cluster.json(`/replicas/${name}/api/v1/tasks/${taskId}?consistency=stale`);
      expect(stale.body).toMatchObject({ status: "completed", proof: proved.proof });
      expect(Number(stale.headers.get("x-raft-applied-index"))).toBeGreaterThanOrEqual(
        Number(status.commit_index),
      );
    }
  });

  test("all three replicas report the same leader, workers and capacity in /health", async () => {
    const leader = await leaderOf(cluster);
    const healths = await Promise.all(
      cluster.names.map(async (name) => (await healthyResponse(cluster, `/replicas/${name}/health`)).body),
    );
    const port = 8090 + cluster.names.indexOf(leader);
    for (const [index, health] of healths.entries()) {
      const name = cluster.names[index];
      expect(health).toMatchObject({
        status: "healthy",
        coordinator_id: name,
        raft: {
          state: name === leader ? "Leader" : "Follower",
          is_leader: name === leader,
          leader_address: `${leader}:${port}`,
          node_id: name,
        },
        workers: { total: 1, active: 1, suspect: 0, dead: 0 },
        capacity: { total: 2, used: 0, available: 2 },
        scheduler: { tasks_assigned: 1, assignments_failed: 0 },
      });
      expect(Object.keys(health).slice(0, 6)).toEqual([
        "status",
        "coordinator_id",
        "raft",
        "workers",
        "capacity",
        "scheduler",
      ]);
    }
  });
});

describe("a repeated completion", () => {
  test("resending the same proof succeeds, and is marked as a duplicate", async () => {
    const { status, body } = await worker.complete(offer.lease_id, proved);
    expect(status).toBe(200);
    expect(body).toMatchObject({ status: "completed", task_id: taskId, duplicate: true });
  });

  test("sending a different proof returns 409 and keeps the original proof", async () => {
    const another = await prove(prover, offer);
    expect(another.proof).not.toEqual(proved.proof);
    for (const proof of [another.proof, { ...proved.proof, pi_a: ["1", "2", "1"] }, null]) {
      const { status, body } = await worker.complete(offer.lease_id, { ...proved, proof });
      expect([status, body.code]).toEqual([409, "proof-mismatch"]);
    }
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "completed", proof: proved.proof });
  });
});

test("completing a lease with `next` also returns new leases", async () => {
  const first = await submitTask(cluster);
  const lease = await worker.takeOne();
  leaseIds.push(lease.lease_id);
  expect(lease.task_id).toBe(first);
  const second = await submitTask(cluster);
  const proved = await prove(prover, lease);
  const next = { max: 2, boot_id: worker.boot_id };
  const response = await worker.complete(lease.lease_id, proved, { next });
  expect(response.body.leases).toMatchObject([{ task_id: second, attempt: 1 }]);
  const [{ lease_id = "" } = {}] = response.body.leases ?? [];
  expect((await worker.release(lease_id)).status).toBe(200);
});

test("the input and blinding are revealed only to the worker that holds the lease", async () => {
  const { blinding } = offer.input as { blinding: string };
  const [leaf = ""] = LEAVES;
  for (const path of [
    `/api/v1/tasks/${taskId}`,
    `/api/v1/tasks/${taskId}/attempts`,
    `/api/v1/tasks/${taskId}/proof`,
    "/api/v1/tasks",
    "/api/v1/workers",
    "/events",
    "/metrics",
    "/status",
  ]) {
    const text = await (await cluster.fetch(path)).text();
    expect(text.length, path).toBeGreaterThan(0);
    expect(text, path).not.toContain(blinding);
    expect(text, path).not.toContain(leaf.slice(2));
  }
  const logged = cluster.logs.join("\n");
  expect(logged).toContain(`/api/v1/leases/${taskId}.1/complete`);
  expect(logged).not.toContain(blinding);
  expect(logged).not.toContain(leaf.slice(2));
});
