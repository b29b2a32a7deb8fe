/** Tests what an operator sees after upgrading to a newer state machine version, but before finalizing. */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { deploy } from "../../cli/deploy/deploy.ts";
import { newDirectory } from "../backup/support.ts";
import { browserMissing, launchBrowser } from "../browser/browser.ts";
import { troika } from "../cli/in-process.ts";
import { captureOutput } from "../install/fake-machine.ts";
import { BEFORE_FINALIZING } from "../release/releases.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import type { Workerd } from "../support/workerd.ts";
import { startOlder, switchCode } from "./older-replicas.ts";

const REMINDER = "troika cluster finalize";
const startRelease = () => startOlder(BEFORE_FINALIZING, { LEASE_MS: "3600000" });

/** Starts the older release and upgrades each replica. The caller closes the cluster. */
async function startUpgraded(): Promise<Workerd> {
  const workerd = await startRelease();
  const group = new ClusterController(workerd.url);
  await group.ready();
  for (const name of REPLICAS) {
    await switchCode(workerd.url, group.client, name);
    await group.ready();
  }
  return workerd;
}

/** The tests share this cluster, so none of them may finalize it. */
let workerd: Workerd;
beforeAll(async () => {
  workerd = await startUpgraded();
});
afterAll(() => workerd.close());

const cli = async (url: string, ...args: readonly string[]) => (await troika(...args, "--url", url)).output;

/** Runs `deploy` with wrangler stubbed out, and returns its output. */
function deployment(url: string): Promise<string> {
  vi.stubEnv("TROIKA_URL", url);
  const root = join(import.meta.dirname, "../..");
  const deployed = async (script: string) =>
    script === "troika" ? { replicas: ["REPLICA"], vars: {}, secrets: ["TROIKA_TOKENS"] } : undefined;
  return captureOutput(() => deploy({ root, args: [], wrangler: async () => [], deployed })).finally(() =>
    vi.unstubAllEnvs(),
  );
}

test("`cluster --check` passes, but reminds the operator to finalize", async () => {
  await expect.poll(() => cli(workerd.url, "cluster", "--check"), { timeout: 30_000 }).toContain(REMINDER);
});

test("`deploy` reminds the operator to finalize", async () => {
  await expect.poll(() => deployment(workerd.url), { timeout: 30_000 }).toContain(REMINDER);
});

test("before finalizing, the older release can import an export that contains an interrupted task", async () => {
  const { circuits, tasks, workers, cluster } = new ClusterController(workerd.url).client;
  const { task_id } = await tasks.submit("noop", { data: "interrupted" });
  const worker = { worker_id: "spot", boot_id: "boot", max_concurrent_tasks: 1 };
  await workers.register({ ...worker, circuits: [await circuits.get("noop")] });
  const [lease] = await workers.pull("spot", { boot_id: "boot", max: 1, wait: 0 });
  await workers.drain("spot");
  await workers.release(lease?.lease_id ?? "", { worker_id: "spot" });
  const file = `${newDirectory()}.jsonl`;
  for await (const line of cluster.export()) appendFileSync(file, `${line}\n`);

  const release = await startRelease();
  onTestFinished(() => release.close());
  const older = new ClusterController(release.url);
  await older.ready();
  await troika("import", file, "--accept-settings", "--url", release.url);
  expect(await older.client.tasks.get(task_id)).toMatchObject({ status: "pending" });
});

test.skipIf(browserMissing() !== undefined)("the dashboard reminds the operator to finalize", async () => {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(`${workerd.url}/dashboard`);
  await page.getByText(REMINDER).first().waitFor();
});

test("`cluster finalize` warns that rollback is no longer possible, is idempotent, and stops the reminders", async () => {
  const { url, close } = await startUpgraded();
  onTestFinished(close);
  await expect.poll(() => cli(url, "cluster"), { timeout: 30_000 }).toContain(REMINDER);
  for (const _ of [1, 2]) expect(await cli(url, "cluster", "finalize")).toContain("can no longer roll back");
  expect(await cli(url, "cluster")).not.toContain(REMINDER);
  await expect.poll(() => deployment(url), { timeout: 30_000 }).not.toContain(REMINDER);
});
