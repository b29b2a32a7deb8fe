/**
 * Tests finalizing an upgrade, mixing current replicas with real ones from a release with an older state
 * machine version.
 */
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { remindToFinalize } from "../../cli/cluster/finalize-reminder.ts";
import { AUTOMATIC_RULES, RULES_VERSION } from "../../src/state-machine/rules.ts";
import { BEFORE_FINALIZING } from "../release/releases.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import type { Workerd } from "../support/workerd.ts";
import { startOlder, switchCode } from "./older-replicas.ts";

let workerd: Workerd;
let group: ClusterController;

beforeAll(async () => {
  workerd = await startOlder(BEFORE_FINALIZING);
  group = new ClusterController(workerd.url);
  await group.ready();
});
afterAll(() => workerd.close());

async function run(code: "old" | "new", ...names: string[]): Promise<void> {
  for (const name of names) {
    await switchCode(workerd.url, group.client, name, code);
    await group.ready();
  }
}

async function rulesAfterWrite(): Promise<number> {
  await group.client.events.append({ Critical: { Noted: {} } });
  return (await group.client.status()).versions.rules;
}

async function reminder(): Promise<string> {
  const log = vi.spyOn(console, "log").mockImplementation(() => {});
  await remindToFinalize(group.client.health());
  const printed = log.mock.calls.join();
  log.mockRestore();
  return printed;
}

const refusalBy = (name: string) => ({
  code: "upgrade-pending",
  status: 409,
  retryable: false,
  message: expect.stringMatching(new RegExp(`${name} runs an older release.*upgrade it`)),
});

test("a cluster keeps the old state machine version and can roll back until every member confirms the new one", async () => {
  const { cluster } = group.client;
  await expect(cluster.finalize()).rejects.toMatchObject(refusalBy("the leader"));

  await run("new", ...REPLICAS);
  expect(await rulesAfterWrite()).toBe(AUTOMATIC_RULES);
  await expect.poll(async () => (await cluster.get()).warnings.join()).toContain("troika cluster finalize");
  const overviewWarnings = async () => (await group.client.overview()).warnings.join();
  await expect.poll(overviewWarnings).toContain("troika cluster finalize");
  expect(await reminder()).toContain("troika cluster finalize");
  await cluster.checkpoint();

  const [first, , last] = REPLICAS;
  await run("old", last);
  await cluster.transferLeadership(first);
  await expect(cluster.finalize()).rejects.toMatchObject(refusalBy(last));
  await cluster.transferLeadership(last);
  expect(await rulesAfterWrite()).toBe(AUTOMATIC_RULES);

  await run("new", last);
  expect(await cluster.finalize()).toMatchObject({ rules: RULES_VERSION });
  expect(await cluster.finalize()).toMatchObject({ rules: RULES_VERSION });
  expect(await rulesAfterWrite()).toBe(RULES_VERSION);
  await expect.poll(async () => (await cluster.get()).warnings).toEqual([]);
  expect(await reminder()).toBe("");

  await expect(cluster.add({ node_id: "coordinator-4" })).rejects.toMatchObject(refusalBy("coordinator-4"));
  expect(workerd.logs.filter((line) => /stopping this instance|state: .*differs/.test(line))).toEqual([]);
});
