/**
 * Tests hosts whose variables.json differs from the other hosts', or from the settings that are in effect.
 */
import { createHash } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, test, vi } from "vitest";
import { readVariables } from "../../cli/host-settings/settings.ts";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { buildForOperator, ONE, Operator, THREE, TWO } from "./operator.ts";

vi.setConfig({ testTimeout: 150_000 });

const ALL = [ONE, TWO, THREE];
const PATIENT = { timeout: 30_000 };
const HOUR = "3600000";
const worker = await buildForOperator();
afterAll(() => rmSync(worker.directory, { recursive: true }));

function edit(operator: Operator, name: string, more: Record<string, string>): void {
  const file = operator.path(name, "variables.json");
  writeFileSync(file, JSON.stringify({ ...readVariables(file), ...more }));
}

async function restart(operator: Operator, ...names: readonly string[]): Promise<void> {
  await operator.stop(...names);
  await operator.start(...names);
}

test.concurrent("mismatched settings and pending restarts cause warnings, but --check still passes", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, ALL);
  const checked = () => operator.cluster(ALL, "--check").catch(() => "the check fails");
  expect(await checked()).not.toMatch(/differs|restart/);
  for (const name of ALL) edit(operator, name, { RETENTION_MS: "9000000000", LOG_FORMAT: "text" });
  edit(operator, TWO, { S3_SECRET_ACCESS_KEY: "hush" });
  await restart(operator, ONE);
  await expect
    .poll(checked, PATIENT)
    .toMatch(/coordinator-2 needs a restart.*coordinator-3 needs a restart/s);
  const { warnings } = await operator.client(THREE).overview();
  const metrics = await operator.text(TWO, `/replicas/${TWO}/metrics`);
  const output = await eventually("the check passes", () => operator.cluster(ALL, "--check"));
  for (const text of [output, warnings.join("\n")]) {
    expect(text).toContain(
      "RETENTION_MS differs between the hosts (9000000000 on coordinator-1, 604800000 on coordinator-2 and coordinator-3)",
    );
    expect(text).toMatch(/coordinator-2 needs a restart.*S3_SECRET_ACCESS_KEY, RETENTION_MS/);
    expect(text + metrics).not.toMatch(/coordinator-1 needs a restart|LOG_FORMAT differs|hush/);
  }
  expect(metrics).toContain('troika_setting{node="coordinator-2",name="RETENTION_MS",value="604800000"} 1');
  expect(metrics).toContain('troika_restart_needed{node="coordinator-2"} 1');

  await restart(operator, TWO);
  await restart(operator, THREE);
  await expect.poll(checked, PATIENT).toMatch(/^healthy(?!.*(differs|restart))/s);
  writeFileSync(operator.path(ONE, "variables.json"), '{"RETENTION_MS": "1",}');
  await expect.poll(checked, PATIENT).toContain("the variables.json of coordinator-1 is invalid");
});

test.concurrent("a longer retention in variables.json prevents expiry even before the host restarts", async (context) => {
  const { expect } = context;
  const bucket = await startMemoryBucket();
  context.onTestFinished(bucket.close);
  const operator = await Operator.found(context, worker, [ONE]);
  const short = {
    ...{ RETENTION_MS: "1000", OPERATION_TTL_MS: "1000", FILE_HOLD_MS: "1000" },
    ...{ EVENT_RETENTION: "1", INPUT_RETENTION: "until-proved" },
  };
  edit(operator, ONE, { ...short, ...bucket.variables });
  await restart(operator, ONE);
  const client = operator.client(ONE);
  edit(operator, ONE, {
    ...{ RETENTION_MS: HOUR, OPERATION_TTL_MS: HOUR, FILE_HOLD_MS: HOUR },
    ...{ EVENT_RETENTION: "1000000", INPUT_RETENTION: "until-deleted" },
  });
  await expect.poll(() => operator.cluster([ONE]), PATIENT).toContain("needs a restart");

  const taskId = await operator.submit(ONE);
  expect.soft((await client.tasks.get(taskId)).input_retention).not.toBe("until-proved");
  await client.tasks.cancel(taskId);
  await client.operations.put("kept", { type: "a", payload: 1 });
  await client.files.upload(new Uint8Array(10));
  for (const n of [1, 2]) await client.events.append({ Critical: { N: { n } } });
  await sleep(4_000);
  await operator.submit(ONE);
  const isKept = () => client.tasks.get(taskId).then(Boolean, () => false);
  const events = async () => (await client.events.list()).count;
  expect({
    task: await isKept(),
    operations: (await client.operations.list()).items.length,
    files: (await client.files.list()).items.length,
    events: await events(),
  }).toEqual({ task: true, operations: 1, files: 1, events: 2 });

  edit(operator, ONE, short);
  await expect.poll(isKept, PATIENT).toBe(false);
  await expect.poll(() => operator.submit(ONE).then(events), PATIENT).toBe(1);
});

test.concurrent("a host-specific token causes no warning, and works even if another host is the leader or quorum is lost", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, ALL);
  function addToken(host: string, name: string): void {
    const known = JSON.parse(readVariables(operator.path(host, "variables.json")).TROIKA_TOKENS ?? "");
    const sha256 = createHash("sha256").update(`${name}@${host}`).digest("hex");
    edit(operator, host, { TROIKA_TOKENS: JSON.stringify([...known, { name, role: "operator", sha256 }]) });
  }
  for (const name of ["admin", "nightly-backup"]) addToken(ONE, name);
  for (const name of [`admin-${TWO}`, `nightly-backup-${TWO}`]) addToken(TWO, name);
  const [url, token] = [operator.url(TWO), `admin-${TWO}@${TWO}`];
  const root = createClient({ url, token, retry_for_ms: 30_000 });
  await eventually("the token is valid", () => root.session());
  await eventually("another host leads", () => root.cluster.transferLeadership(ONE));
  await root.operations.put("by-root", { type: "a", payload: 1 });
  await root.tokens.put("made-by-root", { role: "viewer", sha256: "a".repeat(64) });
  const shared = operator.token;
  operator.token = token;
  const output = await eventually("the check passes", () => operator.cluster([TWO, ONE], "--check"));
  expect(output).not.toMatch(/token/);

  operator.token = shared;
  addToken(THREE, "admin-of-sales");
  await expect.poll(() => operator.cluster(ALL), PATIENT).toContain("different tokens");

  await operator.stop(ONE, THREE);
  await restart(operator, TWO);
  expect((await root.cluster.get()).members).toHaveLength(3);
  expect((await root.operations.get("by-root", { consistency: "stale" })).payload).toBe(1);
});
