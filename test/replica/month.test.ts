/**
 * Simulates a month of typical use in virtual time. The workload includes a task that always fails and is
 * retried every five minutes, a broken prover, provers that come and go, operations with lifetimes from a
 * second to ten years, events and idempotency keys.
 *
 * Memory, the log and the database must stay within their limits, normal writes must always be accepted, and
 * the cluster must work after a final restart of all replicas. For actual heap usage, see
 * `test/cluster/worst-cases.ts`.
 *
 * `npm test` simulates six hours. Set `DAYS=30` for the full month, and `PLOT=.troika/month.svg` for a chart.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { afterEach, expect, test } from "vitest";
import type { ReplicaResponse } from "../../src/protocol/rpc.ts";
import { LOG_TAIL_BYTES_MAX, POSTPONED_BYTES_MAX, ROW_BYTES_MAX } from "../../src/replica/limits.ts";
import { taskOf } from "../state-machine/machine.ts";
import { svgOf } from "../support/plot.ts";
import { type Body, Group, NAMES, rowsOf } from "./harness.ts";

const DAYS = Number(process.env.DAYS ?? 0.25);
const { PLOT } = process.env;
const EVERY_MS = 300_000;
const ROUNDS = Math.ceil((DAYS * 86_400_000) / EVERY_MS);
const DAY_ROUNDS = 86_400_000 / EVERY_MS;
/** The limits are low, so that a month of this light workload comes close to them. */
const LIMITS = { MEMORY_MB: "64", STORAGE_MB: "200", SLEEP_AFTER_MS: "300" };
const RETENTION = { RETENTION_MS: "172800000", EVENT_RETENTION: "2000" };
const LIFETIMES_MS = [1_000, 3_600_000, 86_400_000, 604_800_000];
const STACK_TRACE = `at prove (${"\u0001/srv/prover/index.js:1:1) ".repeat(60)}`;

interface Usage {
  readonly memory: number;
  readonly memory_max: number;
  readonly database: number;
  readonly database_max: number;
  readonly log: number;
}

let group: Group;
afterEach(() => group.release());

async function usageOf(name: string): Promise<Usage> {
  const { result } = await group.time.outcome(
    group.call<ReplicaResponse & { readonly result: string }>(name, "/observe", { what: "metrics" }),
  );
  const metric = (metricName: string): number =>
    Number(new RegExp(`^${metricName}\\{.*?\\} (.*)$`, "m").exec(result)?.[1]);
  return {
    memory: metric("coordinator_state_bytes"),
    memory_max: metric("coordinator_state_bytes_max"),
    database: metric("storage_database_bytes"),
    database_max: metric("storage_database_bytes_max"),
    log: rowsOf(group.platform.instance(name).disk).reduce((sum, { bytes }) => sum + bytes, 0),
  };
}

/** Has a worker pull once, and finishes each lease with the command that `end` returns. */
async function work(workerId: string, end: (leaseId: string) => Body): Promise<void> {
  const bootId = `${workerId}'s boot`;
  const worker = {
    worker_id: workerId,
    boot_id: bootId,
    max_concurrent_tasks: 4,
    circuits: ["merkle"],
    labels: {},
  };
  await group.apply({ type: "register-worker", worker });
  const response = await group.time.outcome(
    group.pull({ worker_id: workerId, boot_id: bootId, max: 4, wait_ms: 0 }),
  );
  if (response.type !== "applied" || response.outcome.type !== "granted")
    throw new Error(JSON.stringify(response));
  for (const { lease_id } of response.outcome.leases) await group.apply(end(lease_id));
}

async function round(nth: number): Promise<void> {
  const id = (kind: string): string => `${kind}-${nth}`;
  await group.apply({ type: "retry-task", task_id: "hopeless" });
  for (const one of ["a", "b", "c"]) {
    const task = taskOf({ task_id: `${id("task")}${one}`, input: { leaves: [id(one)], leaf_index: 0 } });
    const clientKey = { scope: "t POST /tasks", key: id(one), digest: id(one) };
    await group.apply({ type: "submit-task", task, client_key: clientKey });
  }
  const message = STACK_TRACE;
  await work("broken", (leaseId) => {
    // Make the failure non-retryable for the task that always fails (`hopeless`). Otherwise, the failure
    // would be blamed on this broken worker and wouldn't count as an attempt.
    const failure = { error_code: "prover", message, retryable: !leaseId.startsWith("hopeless.") };
    return { type: "fail-lease", lease_id: leaseId, worker_id: "broken", ...failure };
  });
  // Switch to a new prover every three hours.
  const prover = `prover-${Math.floor(nth / 36)}`;
  await work(prover, (leaseId) =>
    leaseId.startsWith("hopeless.")
      ? {
          type: "fail-lease",
          lease_id: leaseId,
          worker_id: prover,
          error_code: "witness",
          message,
          retryable: false,
        }
      : {
          type: "complete-lease",
          lease_id: leaseId,
          worker_id: prover,
          proof: { of: leaseId },
          proof_digest: leaseId,
        },
  );
  for (const [at, ttlMs] of [
    ...LIFETIMES_MS,
    ...(nth % DAY_ROUNDS === 0 ? [315_360_000_000] : []),
  ].entries()) {
    const payload = JSON.stringify("x".repeat(5_000));
    const operation = { operation_id: `${id("operation")}.${at}`, type: "noted", payload, schema_version: 1 };
    const measured = { ...operation, payload_bytes: payload.length, digest: id("digest") };
    const { outcome } = await group.apply({ type: "put-operation", operation: measured, ttl_ms: ttlMs });
    expect(outcome).toMatchObject({ state: "COMMITTED" });
  }
  await group.apply({
    type: "append-event",
    kind: "noted",
    body: JSON.stringify("e".repeat(10_000)),
    retain: 2_000,
  });
}

test(`${DAYS * 24} hours of normal use stay within the limits of memory, log and storage`, async () => {
  group = await Group.founded({ variables: { ...LIMITS, ...RETENTION } });
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "hopeless", max_attempts: 1 }) });
  const seen: (readonly [day: number, usage: Usage])[] = [];
  const roundsBetweenLooks = Math.max(24, Math.floor(ROUNDS / 200));
  for (let nth = 0; nth < ROUNDS; nth++) {
    await round(nth);
    if (nth % roundsBetweenLooks === 0) {
      for (const name of NAMES) {
        const usage = await usageOf(name);
        expect(usage.memory).toBeLessThan(usage.memory_max);
        expect(usage.database).toBeLessThan(usage.database_max);
        expect(usage.log).toBeLessThan(LOG_TAIL_BYTES_MAX + 2 * POSTPONED_BYTES_MAX);
        if (name === group.leader) seen.push([nth / DAY_ROUNDS, usage]);
      }
    }
    await group.time.pass(EVERY_MS);
  }
  const task = await group.time.outcome(
    group.call<ReplicaResponse>(group.leader, "/read", {
      query: { type: "task", task_id: "hopeless" },
      consistency: "stale",
    }),
  );
  expect(task.result).toMatchObject({ attempts_spent: ROUNDS });
  for (const name of NAMES) {
    const { disk } = group.platform.instance(name);
    const tables = disk.exec("SELECT name FROM sqlite_schema WHERE type = 'table'", []).rows as {
      name: string;
    }[];
    for (const { name: table } of tables) {
      const query = `SELECT max(length(CAST(body AS BLOB))) AS bytes FROM ${table}`;
      const [row] = disk.exec(query, []).rows as { bytes: number | null }[];
      expect(row?.bytes ?? 0).toBeLessThan(ROW_BYTES_MAX / 2);
    }
  }
  for (const name of NAMES) await group.fault(name, "stop");
  for (const name of NAMES) await group.fault(name, "start");
  const began = group.time.now;
  await group.time.until("a leader", 2_000, () => group.seen.leader !== undefined);
  await group.apply({ type: "append-event", kind: "noted", body: '"after the start"' });
  expect(group.time.now - began).toBeLessThan(2_000);
  if (PLOT === undefined) return;
  const panel = (title: string, colour: string, of: (usage: Usage) => number) => ({
    title,
    curves: [{ name: "leader", colour, points: seen.map(([day, usage]) => [day, of(usage) / 1e6] as const) }],
  });
  const svg = svgOf({
    title: `${DAYS} days of ordinary use in virtual time`,
    unit: "days",
    ends: DAYS,
    panels: [
      panel("Memory of records, MB (limit 5)", "#1f77b4", ({ memory }) => memory),
      panel("Database, MB (limit 90)", "#2ca02c", ({ database }) => database),
      panel("Log, MB (limit 48)", "#d62728", ({ log }) => log),
    ],
  });
  mkdirSync(dirname(PLOT), { recursive: true });
  writeFileSync(PLOT, svg);
}, 3_600_000);
