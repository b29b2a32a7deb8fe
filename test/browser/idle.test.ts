/** Checks that an open dashboard doesn't keep an idle cluster awake. */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import type { Overview } from "../../src/api/overview.ts";
import { eventually, followersOf, leaderOf } from "../cluster/harness.ts";
import { submitTask } from "../cluster/provers.ts";
import { browserMissing, type Visit, visit } from "./browser.ts";
import { openStage, type Stage } from "./stage.ts";

const FIVE_MINUTES = 300_000;
const STEP_MS = 5_000;

describe.skipIf(browserMissing() !== undefined)("the dashboard of an idle cluster", () => {
  let stage: Stage;
  let seen: Visit;
  let page: Page;
  let taskId: string;

  beforeAll(async () => {
    stage = await openStage({ variables: { SLEEP_AFTER_MS: "300" } });
    taskId = await submitTask(stage.cluster, { delay_ms: 86_400_000 });
    seen = await visit(stage.browser, stage.cluster.url);
    page = seen.page;
    await page.clock.install();
    await page.goto("/dashboard");
  });
  afterAll(() => stage?.close());
  afterEach(() => expect(seen.faults).toEqual([]));

  async function overview(): Promise<Overview> {
    return (await stage.cluster.json<Overview>("/api/v1/overview")).body;
  }

  const wakeUps = (): number => stage.cluster.logs.filter((line) => line.includes("raft: woken")).length;

  /** Advances the page's clock in steps shorter than the request timeout. */
  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      await page.clock.runFor(STEP_MS);
      await eventually("all requests have ended", async () => seen.pending.size === 0);
    }
  }

  test.for([
    "",
    "tasks",
    "tasks/{id}",
    "circuits",
    "files",
    "provers",
    "provers/prover-1",
    "cluster",
    "log",
    "submit",
  ])("the cluster stays idle for five minutes while #/%s is open", async (view) => {
    await page.goto(`/dashboard#/${view.replace("{id}", taskId)}`);
    await eventually("the cluster is idle", async () => (await overview()).asleep);
    await pass(5_000);
    const { term, applied_index } = await overview();
    const before = seen.requests.length;
    const wokenBefore = wakeUps();
    await pass(FIVE_MINUTES);
    expect(wakeUps()).toBe(wokenBefore);
    // Polling backs off: 30 s, 60 s, 120 s, and so on.
    expect(seen.requests.slice(before).length).toBeLessThanOrEqual(5);
    expect(await overview()).toMatchObject({ asleep: true, term, applied_index });
  });

  test("a hidden page stops polling, and resumes when it becomes visible", async () => {
    const show = (hidden: boolean) =>
      page.evaluate(`
        Object.defineProperty(document, "hidden", { value: ${hidden}, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
      `);
    await show(true);
    const before = seen.requests.length;
    await pass(FIVE_MINUTES);
    expect(seen.requests.slice(before)).toEqual([]);
    await Promise.all([page.waitForRequest(/overview/), show(false)]);
  });

  test("the page can wake the cluster, and says how long that took", async () => {
    await page.goto("/dashboard#/");
    await eventually("the cluster is idle", async () => (await overview()).asleep);
    const wokenBefore = wakeUps();
    await page.getByText(/^As of .*The cluster is idle/).waitFor();
    await page.getByRole("button", { name: "Wake it" }).click();
    await page.getByText(/The cluster woke up in \d+/).waitFor();
    expect(wakeUps()).toBeGreaterThan(wokenBefore);
    await eventually("the cluster is idle", async () => (await overview()).asleep);
    await pass(5_000);
  });

  test("the idle leader is not shown as a leader when the other replicas have stopped", async () => {
    const [leader, followers] = [await leaderOf(stage.cluster), await followersOf(stage.cluster)];
    await eventually("the cluster is idle", async () => (await overview()).asleep);
    await page.goto("about:blank");
    await page.goto("/dashboard#/cluster");
    const row = page.getByRole("row", { name: leader });
    await row.getByText("Leader", { exact: true }).waitFor();
    for (const follower of followers) await stage.cluster.fault(follower, "stop");
    await page.reload();
    await row.getByText("Responding", { exact: true }).waitFor();
    expect(await page.locator("main").getByText("Leader", { exact: true }).count()).toBe(0);
    for (const follower of followers) await stage.cluster.fault(follower, "start");
    await eventually("all replicas answer", async () =>
      (await overview()).replicas.every((replica) => "role" in replica),
    );
  });

  test("a task that is submitted from the page wakes the cluster", async () => {
    await eventually("the cluster is idle", async () => (await overview()).asleep);
    // Load a new page, because the open one may not have noticed yet that the cluster is idle.
    await page.goto("about:blank");
    await page.goto("/dashboard#/submit/merkle");
    await page.getByRole("button", { name: "Fill in an example" }).click();
    await page.getByRole("button", { name: "Prove", exact: true }).click();
    await page.waitForURL(/#\/tasks\/./);
    await page.locator(".task-header .status", { hasText: "Waiting" }).waitFor();
    await page.getByText(/The idle cluster woke up and accepted the task in \d+/).waitFor();
  });
});
