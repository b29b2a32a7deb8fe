/**
 * Runs long jobs on a large history under Cloudflare's clock. A job that stops the leader's clock also stops its
 * heartbeats, and so causes an election.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { CLOUDFLARE_CLOCK_WORKER } from "../support/bundle.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { eventually } from "../support/eventually.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";
import { addHistory, idOf } from "./long-history.ts";

const TASKS = 200_000;
/** How many of the tasks we wait to see deleted. */
const EXPIRED = 30_000;
const TIMEOUT_MS = 600_000;

// An idle cluster holds no elections, so keep this one awake.
const variables: Record<string, string> = { BENCH: "on", SLEEP_AFTER_MS: "3600000", PROFILE: "cloudflare" };
const began = Date.now() - TASKS - 60_000;

let workerd: Workerd;
let cluster: ClusterController;
beforeAll(async () => {
  workerd = await startWorkerd(variables, [], CLOUDFLARE_CLOCK_WORKER);
  cluster = new ClusterController(workerd.url);
  await addHistory(workerd, TASKS, began);
  await cluster.ready();
}, TIMEOUT_MS);
afterAll(() => workerd.close());

function terms(): Promise<readonly number[]> {
  return Promise.all(REPLICAS.map(async (name) => (await cluster.client.status(name)).current_term));
}

/** Downloads an export, and returns its number of lines. */
async function exportedLines(replica: string): Promise<number> {
  const response = await fetch(`${workerd.url}/replicas/${replica}/api/v1/cluster/export`);
  expect(response.status).toBe(200);
  let lines = 0;
  for await (const chunk of response.body ?? [])
    for (let at = chunk.indexOf(10); at >= 0; at = chunk.indexOf(10, at + 1)) lines++;
  return lines;
}

test.for([1, 2])(
  "exports from the leader cause no election (%i at once)",
  { timeout: TIMEOUT_MS },
  async (count) => {
    const [leader, before] = [await cluster.leader(), await terms()];
    for (const lines of await Promise.all(Array.from({ length: count }, () => exportedLines(leader))))
      expect(lines).toBeGreaterThan(TASKS);
    expect(await terms()).toEqual(before);
  },
);

test("the expiry of many tasks causes no election", { timeout: TIMEOUT_MS }, async () => {
  await workerd.kill();
  variables.RETENTION_MS = "1000";
  await workerd.install(CLOUDFLARE_CLOCK_WORKER);
  await workerd.start();
  await cluster.ready();
  const before = await terms();
  const status = async () =>
    (await fetch(`${workerd.url}/api/v1/tasks/${idOf(began + EXPIRED, EXPIRED)}`)).status;
  expect(await status()).toBe(200);
  await eventually("the tasks have expired", async () => (await status()) === 404, TIMEOUT_MS);
  expect(await terms()).toEqual(before);
});
