/**
 * Tests `npm run deploy -- --rolling`, which puts the replicas in three Worker scripts and deploys them one
 * at a time while clients write.
 */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { deploy } from "../../cli/deploy/deploy.ts";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { REPLICAS } from "../support/cluster-controller.ts";
import { type Load, startLoad } from "../support/load/load.ts";
import { PATIENT_TIMING } from "../support/timing.ts";
import { Scripts } from "./scripts.ts";

/** A long timeout, because each deployment starts many processes. */
const LONG = { timeout: 480_000 };
const APART = { "coordinator-1": "REPLICA", "coordinator-2": "REPLICA_2", "coordinator-3": "REPLICA_3" };

let scripts: Scripts;
const said: string[] = [];
beforeEach(async () => {
  // BENCH lets the load skip real proving.
  scripts = await Scripts.open({ BENCH: "on", ...PATIENT_TIMING });
  vi.stubEnv("TROIKA_URL", scripts.url);
  said.length = 0;
  vi.spyOn(console, "log").mockImplementation((line: string) => void said.push(line));
});
afterEach(async () => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  await scripts.close();
});

const run = (...args: readonly string[]) =>
  deploy({ root: scripts.root, args, wrangler: scripts.wrangler, deployed: scripts.deployed });

async function addresses(): Promise<Readonly<Record<string, string>>> {
  const { members } = await createClient({ url: scripts.url }).cluster.get();
  return Object.fromEntries(members.map(({ node_id, address }) => [node_id, address ?? "REPLICA"]));
}

async function startedLoad(): Promise<Load> {
  const load = await startLoad({
    ...{ url: scripts.url, replicas: REPLICAS, name: "load" },
    ...{ writers: 2, readers: 1, pause_ms: 20 },
  });
  await eventually("the load runs", async () => load.acknowledged.length > 20, 30_000);
  return load;
}

async function expectNothingLost(load: Load): Promise<void> {
  const { broken, events, operations, tasks } = await load.stop();
  expect(broken).toEqual([]);
  expect(Math.min(events, operations, tasks)).toBeGreaterThan(0);
}

test("a rolling deployment of three Worker scripts loses no writes", LONG, async () => {
  await run("--rolling", "--first");
  const client = createClient({ url: scripts.url });
  await eventually("the group is founded", () => client.ready().catch(() => false), 60_000);
  expect(await addresses()).toEqual(APART);

  const load = await startedLoad();
  await run("--rolling");
  await expectNothingLost(load);
  const deployments = await Promise.all(REPLICAS.map(async (name) => (await client.status(name)).deployment));
  expect(deployments[0]).toMatch(/^[0-9a-f-]{36}$/);
  expect(new Set(deployments).size).toBe(1);
  expect(said.some((line) => line.endsWith("is now the leader"))).toBe(true);

  await expect(run()).rejects.toThrow("add --rolling");
  await expect(run("--skip-version-check")).rejects.toThrow("add --rolling");
});

test("moving the replicas from one Worker script to three loses no writes", LONG, async () => {
  await run("--skip-version-check");
  const client = createClient({ url: scripts.url });
  await eventually("the group is founded", () => client.ready().catch(() => false), 60_000);
  expect(new Set(Object.values(await addresses()))).toEqual(new Set(["REPLICA"]));

  const load = await startedLoad();
  await run("--rolling");
  expect(await addresses()).toEqual(APART);
  await expectNothingLost(load);
});
