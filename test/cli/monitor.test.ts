/** Tests `status --check` as a scheduled job would run it, and the findings behind it. */
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { outcomeOf } from "./in-process.ts";

const VIEWER = "v".repeat(64);

afterEach(() => void vi.unstubAllEnvs());

test("a misspelled setting and a missing backup fail the monitor, but not the check between upgrade steps", async () => {
  const tokens = JSON.stringify([tokenEntryOf(VIEWER, "viewer")]);
  const cluster = await startCluster({ variables: { TROIKA_TOKENS: tokens, MAX_BACKLOGG: "10" } });
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", VIEWER);

  const { output, failure } = await outcomeOf("status", "--check", "--json");
  expect(JSON.parse(output).concerns).toMatchObject([
    {
      code: "setting-unknown",
      title: expect.stringContaining("MAX_BACKLOGG is unknown and ignored"),
      urgent: true,
    },
    { code: "backup-missing", title: expect.stringContaining("no backup has been recorded"), urgent: true },
  ]);
  expect(failure).toMatchObject({ message: "2 problems need attention." });
  expect(await outcomeOf("cluster", "--check")).not.toHaveProperty("failure");
});

test("a circuit that has never had a proof is blamed for its failures, but bad inputs page nobody", async () => {
  const cluster = await startCluster({ variables: { ...LONG_LEASES, REPLICAS: "1" } });
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const client = createClient({ url: cluster.url });
  const circuits = [];
  for (const name of ["vote-v1", "vote-v2"]) {
    await client.circuits.put(name, { system: "external" });
    circuits.push(await client.circuits.get(name));
  }
  const worker = { worker_id: "pool", boot_id: "boot" };
  await client.workers.register({ ...worker, max_concurrent_tasks: 20, circuits, capabilities: ["files"] });
  const proof = await client.files.upload(Buffer.from("1"));
  let inputs = 0;
  async function work(circuit: string, count: number, end: "prove" | "reject"): Promise<void> {
    for (let nth = 0; nth < count; nth++) await client.tasks.submit(circuit, { input: { n: inputs++ } });
    const leases = await client.workers.pull("pool", { ...worker, max: count, wait: 10 });
    expect(leases).toHaveLength(count);
    const failure = { ...worker, error_code: "invalid-input", message: "no such signal", retryable: false };
    for (const { lease_id } of leases)
      if (end === "prove") await client.workers.complete(lease_id, { ...worker, proof });
      else await client.workers.fail(lease_id, failure);
  }
  async function urgent(): Promise<readonly string[]> {
    const { output, failure } = await outcomeOf("status", "--check", "--json", "--url", cluster.url);
    const { findings } = await client.overview();
    const listed: typeof findings = JSON.parse(output).concerns;
    expect.soft(listed).toEqual(findings);
    const found = listed.filter((one) => one.urgent).map(({ code, subject }) => `${code} ${subject}`);
    expect(failure !== undefined).toBe(found.length > 0);
    return found;
  }

  await work("vote-v1", 1, "prove");
  await work("vote-v1", 10, "reject");
  const { task_id } = await client.tasks.submit("vote-v1", { input: {} });
  expect.soft(await urgent()).toEqual([]);
  await client.tasks.cancel(task_id);

  await work("vote-v2", 10, "reject");
  expect.soft(await urgent()).toEqual(["circuit-failing vote-v2"]);
  await work("vote-v1", 1, "prove");
  expect.soft(await urgent()).toEqual(["circuit-failing vote-v2"]);
  await work("vote-v2", 1, "prove");
  expect(await urgent()).toEqual([]);
});

test("the check fails at a replica's own address, which can't show whether there is a quorum", async () => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const url = `${cluster.url}/replicas/coordinator-3`;
  expect(await outcomeOf("status", "--check", "--url", url)).toMatchObject({
    output: expect.stringContaining("only one replica's view"),
    failure: { exitCode: 1 },
  });
});

test("a tenant is told that it can't see everything, even while no replica responds", async () => {
  const operator = "o".repeat(64);
  const tokens = JSON.stringify([tokenEntryOf(VIEWER, "viewer"), tokenEntryOf(operator, "operator")]);
  const variables = { TROIKA_TOKENS: tokens, TENANTS: "separate", REPLICAS: "1" };
  const cluster = await startCluster({ variables });
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", VIEWER);
  expect(await outcomeOf("status", "--check")).toMatchObject({
    output: expect.stringContaining("This token can't see all tasks"),
    failure: { exitCode: 1 },
  });

  const as = (token: string) => createClient({ url: cluster.url, token });
  await as(operator).fault("coordinator-1", "stop");
  expect(await as(operator).overview()).toMatchObject({ sees_all: true });
  expect(await as(VIEWER).overview()).toMatchObject({
    sees_all: false,
    findings: [{ code: "no-quorum" }, { code: "replica-down" }, { code: "partial-view", urgent: true }],
  });
});

test.each(["shared", "separate"])("a limited token's findings with %s tenants", async (tenants) => {
  const [operator, prover] = ["o".repeat(64), "p".repeat(64)];
  const entries = [
    tokenEntryOf(VIEWER, "viewer", ["factors*"]),
    tokenEntryOf(prover, "prover", ["factors*"]),
  ];
  const tokens = JSON.stringify([...entries, tokenEntryOf(operator, "operator")]);
  const cluster = await startCluster({
    variables: { ...LONG_LEASES, TROIKA_TOKENS: tokens, TENANTS: tenants, REPLICAS: "1" },
  });
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const as = (token: string) => createClient({ url: cluster.url, token });
  const client = as(operator);
  for (const family of ["factors", "secret"]) {
    for (const name of [`${family}-failing`, `${family}-crashing`]) {
      await client.circuits.put(name, { system: "external" });
      const worker = { worker_id: `secret-pool-${name}`, boot_id: "boot" };
      const circuits = [await client.circuits.get(name)];
      await client.workers.register({
        ...worker,
        max_concurrent_tasks: 3,
        circuits,
        capabilities: ["files"],
      });
      for (const n of [1, 2, 3]) await client.tasks.submit(name, { input: { n } });
      const retryable = name.endsWith("crashing");
      const failure = { error_code: retryable ? "crash" : "wasm-mismatch", message: "secret", retryable };
      for (const { lease_id } of await client.workers.pull(worker.worker_id, { ...worker, max: 3, wait: 10 }))
        await client.workers.fail(lease_id, { ...worker, ...failure });
    }
    await client.circuits.put(`${family}-paused`, { system: "external" });
    await client.circuits.pause(`${family}-paused`);
  }

  const overview = await as(VIEWER).overview();
  const ofCircuits = overview.findings.filter(({ subject }) => subject !== "cluster");
  const visible = [
    { code: "workers-broken", subject: "factors-crashing", urgent: true },
    { code: "circuit-failing", subject: "factors-failing", urgent: true },
    { code: "circuit-paused", subject: "factors-paused", urgent: false },
  ];
  expect.soft(ofCircuits).toMatchObject(tenants === "shared" ? visible : []);
  expect
    .soft(overview.findings.find(({ code }) => code === "partial-view")?.details)
    .toEqual([
      `Use ${tenants === "shared" ? "a token that isn't limited to circuits" : "an operator's token"}.`,
    ]);
  for (const seen of [overview, await as(prover).overview()])
    expect(JSON.stringify(seen)).not.toContain("secret");
});
