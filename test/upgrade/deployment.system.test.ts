/**
 * Tests a deployment from the clients' point of view. The load generator checks that every acknowledged write
 * is present exactly once. Unlike the recorded databases, these logs end with completed tasks.
 */
import { expect, onTestFinished, test } from "vitest";
import { checkRunning } from "../../cli/deploy/running-versions.ts";
import { AUTOMATIC_RULES, RULES_VERSION } from "../../src/state-machine/rules.ts";
import { recordsIn } from "../cluster/storage.ts";
import { LAST_RELEASE, VERSIONS } from "../release/releases.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { pause } from "../support/load/clients.ts";
import { startLoad } from "../support/load/load.ts";
import { differences } from "../support/records.ts";
import type { Workerd } from "../support/workerd.ts";
import { startOlder, switchAll, switchCode } from "./older-replicas.ts";

/** The delay between upgrades, which is longer than a client's retry backoff. */
const BETWEEN_MS = 700;

/** Triggers a checkpoint, and returns the replicas' distinct checkpoint indexes. */
async function checkpointsAt(url: string): Promise<readonly number[]> {
  const response = await fetch(`${url}/api/v1/cluster/checkpoint`, { method: "POST" });
  const { checkpoints } = (await response.json()) as {
    readonly checkpoints: readonly { readonly checkpoint_index: number }[];
  };
  return [...new Set(checkpoints.map(({ checkpoint_index }) => checkpoint_index))];
}

const IMMEDIATE = ["--durable-objects-code-update-mode", "immediate"];
const CHECKED = "3 of 3 replicas were checked";

async function startRelease(version: string): Promise<Workerd> {
  const workerd = await startOlder(version);
  onTestFinished(workerd.close);
  await new ClusterController(workerd.url).ready();
  return workerd;
}

/** Calls `upgrade` under load and finalizes. Then checks that no write is lost, and that the replicas agree. */
async function expectWholeAfter(workerd: Workerd, upgrade: () => Promise<void>): Promise<void> {
  const { url } = workerd;
  const { client } = new ClusterController(url);
  const load = await startLoad({
    url,
    replicas: REPLICAS,
    name: "load",
    writers: 2,
    readers: 1,
    pause_ms: 20,
  });
  async function expectProgress(): Promise<void> {
    const before = load.progress();
    for (const kind of ["events", "operations", "tasks"] as const)
      await expect.poll(() => load.progress()[kind], { timeout: 60_000 }).toBeGreaterThan(before[kind]);
  }
  await expectProgress();
  await upgrade();
  await expectProgress();
  await expect.poll(() => client.status()).toMatchObject({ versions: { rules: AUTOMATIC_RULES } });
  await client.cluster.finalize();
  await expect.poll(() => client.status()).toMatchObject({ versions: { rules: RULES_VERSION } });
  await expectProgress();
  expect(await checkRunning(url)).toContain(CHECKED);
  expect((await load.stop()).broken).toEqual([]);
  expect(workerd.logs.filter((line) => /stopping this instance|state: .*differs/.test(line))).toEqual([]);

  await expect.poll(() => checkpointsAt(url), { timeout: 30_000 }).toHaveLength(1);
  await workerd.kill();
  const [first, ...others] = await Promise.all(REPLICAS.map((name) => recordsIn(workerd.directory, name)));
  for (const other of others) expect(differences(first ?? new Map(), other)).toEqual([]);
}

test("the last release's replicas are upgraded one by one, rolled back and upgraded again while clients write", async () => {
  const workerd = await startRelease(LAST_RELEASE);
  const group = new ClusterController(workerd.url);
  expect(await checkRunning(workerd.url)).toContain(CHECKED);
  await expectWholeAfter(workerd, async () => {
    for (const code of ["new", "old", "new"] as const)
      for (const name of REPLICAS) {
        await switchCode(workerd.url, group.client, name, code);
        await group.ready();
        await pause(BETWEEN_MS);
      }
  });
});

test.each(VERSIONS.slice(0, -1))(
  "replicas of release %s are restarted together while clients write",
  async (version) => {
    const workerd = await startRelease(version);
    // The check goes through the current router here, which can't describe the first release's replicas.
    if (version !== VERSIONS[0]) {
      await expect(checkRunning(workerd.url)).rejects.toThrow("To skip a release");
      expect(await checkRunning(workerd.url, "", { args: IMMEDIATE, rolling: false })).toContain(CHECKED);
    }
    await expectWholeAfter(workerd, () => switchAll(workerd));
  },
);

test("`deploy` says how to skip a release, if the cluster runs the release before last", async () => {
  const { url } = await startRelease(VERSIONS.at(-2) ?? "");
  await expect(checkRunning(url)).rejects.toThrow(IMMEDIATE.join(" "));
  await expect(checkRunning(url, "", { args: IMMEDIATE, rolling: true })).rejects.toThrow(
    "each release in turn",
  );
  expect(await checkRunning(url, "", { args: [IMMEDIATE.join("=")], rolling: false })).toContain(CHECKED);
});
