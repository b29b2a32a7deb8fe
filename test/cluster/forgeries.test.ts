/**
 * Tests that forged and stolen proofs are rejected, using real proofs over HTTP. test/proofs covers the
 * verifier itself in more detail.
 */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { FIELD_ORDER } from "../../src/proofs/encoding/field.ts";
import type { Proved } from "../../worker-sim/contract/prover.ts";
import { merkleFixture } from "../proofs/fixture.ts";
import { allHealthy, type Cluster, ready, startCluster } from "./harness.ts";
import { attemptsOf, LONG_LEASES, prove, submitTask, TestProver, taskOf } from "./provers.ts";
import { prover } from "./shared-prover.ts";

const SLOTS = 40;

let cluster: Cluster;
let forger: TestProver;
let bystander: TestProver;

beforeAll(async () => {
  cluster = await startCluster({ variables: LONG_LEASES });
  await ready(cluster);
  forger = new TestProver(cluster, "forger", SLOTS);
  bystander = new TestProver(cluster, "bystander");
  await bystander.register();
});
// The cluster throttles a worker process whose tasks all fail, so start each test with a new boot ID.
beforeEach(async () => {
  forger.boot_id = crypto.randomUUID();
  await forger.register();
});
afterAll(() => cluster.stop());

interface Submission {
  readonly proof: unknown;
  readonly public_inputs: unknown;
}

let submitted = 0;

/**
 * Submits a two-leaf task and leases it to `forger`. Each task has a higher priority than the last, so that
 * it is leased ahead of earlier tasks that await a retry.
 */
async function lease(options: object = {}): Promise<LeaseOffer> {
  submitted += 1;
  const taskId = await submitTask(cluster, { priority: submitted, ...options });
  const offer = await forger.takeOne();
  expect(offer.task_id).toBe(taskId);
  return offer;
}

/** Expects a 422 that counts as an attempt, leaves the task pending and doesn't store the forged proof. */
async function expectRefused(offer: LeaseOffer, forged: Submission): Promise<void> {
  const { status, body, text } = await forger.complete(offer.lease_id, forged);
  expect([status, body.code], text).toEqual([422, "proof-invalid"]);
  const task = await taskOf(cluster, offer.task_id);
  expect(task).toMatchObject({ status: "pending", attempts_spent: 1, losses: 0 });
  expect(task.error).toMatch(/^proof-invalid: /);
  expect(task).not.toHaveProperty("proof");
  expect(await attemptsOf(cluster, offer.task_id)).toMatchObject([
    { worker_id: "forger", outcome: "proof-invalid", error: expect.stringMatching(/^proof-invalid: /) },
  ]);
}

interface Points {
  readonly pi_a: readonly string[];
  readonly pi_b: readonly (readonly string[])[];
  readonly pi_c: readonly string[];
}
const pointsOf = (proved: Proved) => proved.proof as unknown as Points;

describe("a proof that is invalid for the task returns 422 and counts as an attempt", () => {
  const otherTask = merkleFixture();

  test("rejects another task's proof, with either task's public signals", async () => {
    const { proof, public_inputs } = otherTask;
    await expectRefused(await lease(), { proof, public_inputs });
    const offer = await lease();
    await expectRefused(offer, { proof, public_inputs: offer.public_inputs });
  });

  test("rejects a proof made of arbitrary numbers or curve points", async () => {
    const { proof } = otherTask;
    const random = ["7", "11", "1"];
    const first = await lease();
    const made = { ...proof, pi_a: random, pi_c: random };
    await expectRefused(first, { proof: made, public_inputs: first.public_inputs });
    // (1, 2) is the generator, so these points pass the curve and subgroup checks.
    const second = await lease();
    const points = { ...proof, pi_a: ["1", "2", "1"], pi_c: ["1", "2", "1"] };
    await expectRefused(second, { proof: points, public_inputs: second.public_inputs });
  });

  test("rejects a proof for an identical leaf at a different index", async () => {
    const offer = await lease({ leaves: ["f00d", "f00d"], leaf_index: 0 });
    const moved = await prove(prover, { ...offer, input: { ...offer.input, leaf_index: 1 } });
    expect(moved.public_inputs[0]).toBe(offer.public_inputs[0]);
    await expectRefused(offer, moved);
  });

  test("rejects a proof for a different leaf, even with the correct public signals", async () => {
    const offer = await lease({ leaves: ["f00d", "beef"], leaf_index: 0 });
    const other = await prove(prover, { ...offer, input: { ...offer.input, leaf_index: 1 } });
    await expectRefused(offer, { proof: other.proof, public_inputs: offer.public_inputs });
  });

  test("rejects a public signal that is offset by the field order", async () => {
    const offer = await lease();
    const proved = await prove(prover, offer);
    const publicInputs = proved.public_inputs.map((signal, at) =>
      at === 1 ? (BigInt(signal) + FIELD_ORDER).toString() : signal,
    );
    await expectRefused(offer, { ...proved, public_inputs: publicInputs });
  });

  test("rejects a truncated proof", async () => {
    const offer = await lease();
    const proved = await prove(prover, offer);
    const { pi_a, pi_b } = pointsOf(proved);
    await expectRefused(offer, { ...proved, proof: { pi_a, pi_b } });
  });

  test("rejects a proof with one flipped bit, and accepts the correct proof afterward", async () => {
    const offer = await lease();
    const proved = await prove(prover, offer);
    const { pi_a } = pointsOf(proved);
    const flipped = [(BigInt(pi_a[0] ?? "") ^ 1n).toString(), ...pi_a.slice(1)];
    await expectRefused(offer, { ...proved, proof: { ...proved.proof, pi_a: flipped } });

    // Once the lease has ended, an invalid proof doesn't count as an attempt, but a valid one is still
    // accepted.
    const again = await forger.complete(offer.lease_id, { ...proved, proof: null });
    expect([again.status, again.body.code]).toEqual([409, "lease-superseded"]);
    expect((await taskOf(cluster, offer.task_id)).attempts_spent).toBe(1);
    const trueOne = await forger.complete(offer.lease_id, proved);
    expect([trueOne.status, trueOne.body.accepted_late]).toEqual([200, true]);
    expect(await taskOf(cluster, offer.task_id)).toMatchObject({ status: "completed", attempts_spent: 1 });
  });

  test.each<[string, unknown]>([
    ["null", null],
    ["a string", "proof"],
    ["a number", 1],
    ["a list", []],
    ["an empty object", {}],
    ["points that are strings", { pi_a: "1", pi_b: "2", pi_c: "3" }],
    ["coordinates that are numbers", { ...otherTask.proof, pi_a: [1, 2, 1] }],
    ["coordinates that are lists", { ...otherTask.proof, pi_c: [["1"], ["2"], ["1"]] }],
    ["the point at infinity", { ...otherTask.proof, pi_a: ["0", "1", "0"] }],
    ["hexadecimal", { ...otherTask.proof, pi_a: ["0x1", "0x2", "0x1"] }],
    ["another protocol", { ...otherTask.proof, protocol: "plonk" }],
    ["further fields", { ...otherTask.proof, more: true }],
    ["a megabyte of digits", { ...otherTask.proof, pi_a: ["1".repeat(1_000_000), "2", "1"] }],
    ["an own field called toString", { ...otherTask.proof, toString: 1 }],
  ])("rejects a malformed proof: %s", async (_, proof) => {
    const offer = await lease();
    await expectRefused(offer, { proof, public_inputs: offer.public_inputs });
  });

  test("rejects a proof that is nested too deeply for a recursive parser", async () => {
    const offer = await lease();
    const complete = (levels: number) => {
      const nested = `${"[".repeat(levels)}${"]".repeat(levels)}`;
      const body = `{"worker_id":"forger","proof":${nested},"public_inputs":${nested}}`;
      return cluster.post(`/api/v1/leases/${offer.lease_id}/complete`, body);
    };
    expect((await complete(100_000)).text).toContain("nested more than 1000 levels deep");
    const { status, text } = await complete(1_000);
    expect(status, text).toBe(422);
    expect((await taskOf(cluster, offer.task_id)).attempts_spent).toBe(1);
  });

  test.each<[string, (right: readonly string[]) => unknown]>([
    ["none", () => []],
    ["one too few", (right) => right.slice(0, 2)],
    ["one too many", (right) => [...right, "0"]],
    ["numbers", (right) => right.map(Number)],
    ["leading zeros", (right) => right.map((signal) => `0${signal}`)],
    ["another order", (right) => right.toReversed()],
    ["an object", (right) => ({ ...right, length: 3 })],
  ])("rejects malformed public signals: %s", async (_, signals) => {
    const offer = await lease();
    await expectRefused(offer, {
      proof: otherTask.proof,
      public_inputs: signals(offer.public_inputs.map(String)),
    });
  });

  test("an invalid proof on the last attempt fails the task", async () => {
    const offer = await lease({ max_attempts: 1 });
    const { status } = await forger.complete(offer.lease_id, { proof: {}, public_inputs: [] });
    expect(status).toBe(422);
    expect(await taskOf(cluster, offer.task_id)).toMatchObject({ status: "failed", attempts_spent: 1 });
  });
});

describe("a completion by a client without the lease changes nothing", () => {
  test("a different prover receives 409 even with the correct proof, and the lease remains valid", async () => {
    const offer = await lease();
    const proved = await prove(prover, offer);
    for (const stolen of [proved, { ...proved, proof: {} }]) {
      const { status, body } = await bystander.complete(offer.lease_id, stolen);
      expect([status, body.code]).toEqual([409, "lease-superseded"]);
    }
    for (const taken of [await bystander.fail(offer.lease_id), await bystander.release(offer.lease_id)]) {
      expect([taken.status, taken.body.code]).toEqual([409, "lease-superseded"]);
    }
    expect(await taskOf(cluster, offer.task_id)).toMatchObject({ status: "assigned", attempts_spent: 0 });
    const unregistered = new TestProver(cluster, "never-registered");
    expect((await unregistered.complete(offer.lease_id, proved)).status).toBe(409);
    expect((await forger.complete(offer.lease_id, proved)).status).toBe(200);
  });

  test("an unknown lease returns 404", async () => {
    const { task_id } = await lease();
    const unknown = [
      `${task_id}.1`,
      `${task_id}.1.0000000000000000`,
      `${task_id}.2`,
      `${task_id}.0`,
      `${task_id}.01`,
      `${task_id}.1e0`,
      `${task_id}.`,
      task_id,
      "00000000-0000-4000-8000-000000000000.1",
      "1",
      ".1",
      "__proto__.1",
      "a/b",
      "ä",
    ];
    for (const leaseId of unknown) {
      const { status, body, text } = await forger.complete(leaseId, { proof: {}, public_inputs: [] });
      expect([status, body.code], `${leaseId}: ${text}`).toEqual([404, "lease-unknown"]);
    }
    expect(await taskOf(cluster, task_id)).toMatchObject({ status: "assigned", attempts_spent: 0 });
  });

  test("a missing proof, public_inputs or worker_id returns 400 and identifies the field", async () => {
    const { lease_id, task_id } = await lease();
    const whole = { worker_id: "forger", proof: {}, public_inputs: [] };
    for (const field of Object.keys(whole)) {
      const reply = await cluster.post(`/api/v1/leases/${lease_id}/complete`, {
        ...whole,
        [field]: undefined,
      });
      expect(reply.status).toBe(400);
      expect(reply.body.detail).toMatch(new RegExp(`^${field} is missing`));
    }
    expect(await taskOf(cluster, task_id)).toMatchObject({ status: "assigned", attempts_spent: 0 });
  });
});

test("the cluster is healthy after all attacks", async () => {
  await allHealthy(cluster);
  const statuses = cluster.logs.flatMap((line) => / status=(\d+) /.exec(line)?.[1] ?? []);
  expect(statuses.filter((status) => status.startsWith("4")).length).toBeGreaterThan(30);
  // 503s are expected during startup, before the cluster is ready.
  expect(statuses.filter((status) => status.startsWith("5") && status !== "503")).toEqual([]);
  expect(cluster.logs.filter((line) => line.includes("level=error"))).toEqual([]);
});
