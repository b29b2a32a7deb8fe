/** Stops the leader from the dashboard while a pool is computing real proofs. */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import type { Overview } from "../../src/api/overview.ts";
import { eventually, followersOf, leaderOf } from "../cluster/harness.ts";
import { attemptsOf, submitTask, taskOf } from "../cluster/provers.ts";
import { openStream } from "../cluster/streams.ts";
import { browserMissing, type Visit, visit } from "./browser.ts";
import { openStage, type Stage } from "./stage.ts";

const PROOF_MS_MAX = 60_000;
/** More tasks than the pool has slots, so that a proof is always in progress. */
const TASKS = 5;

describe.skipIf(browserMissing() !== undefined)("a failover from the dashboard", () => {
  let stage: Stage;
  let seen: Visit;
  let page: Page;
  let tasks: readonly string[];
  let stopped: string;
  /**
   * The pool's results are held until this resolves, so that they can't all arrive before the page stops the
   * leader.
   */
  const failedOver = Promise.withResolvers<void>();

  beforeAll(async () => {
    const holding: typeof fetch = async (url, init) => {
      if (String(url).includes("/complete")) await failedOver.promise;
      return fetch(url, init);
    };
    stage = await openStage({ pool: "pool-a", slots: 2, fetch: holding, variables: { SLEEP_AFTER_MS: "0" } });
    seen = await visit(stage.browser, stage.cluster.url);
    page = seen.page;
  });
  afterAll(() => stage?.close());
  afterEach(() => expect(seen.faults).toEqual([]));

  async function overview(): Promise<Overview> {
    return (await stage.cluster.json<Overview>("/api/v1/overview")).body;
  }

  test("the page shows the newly elected leader and its term", async () => {
    onTestFinished(() => failedOver.resolve());
    const { cluster } = stage;
    stopped = await leaderOf(cluster);
    const { term = 0 } = await overview();
    const [survivor] = await followersOf(cluster);
    const events = await openStream(cluster, `/replicas/${survivor}/events?include=system&after=latest`);
    await page.goto("/dashboard#/cluster");
    await page.getByRole("button", { name: "Stop the leader" }).click();
    tasks = await Promise.all(Array.from({ length: TASKS }, () => submitTask(cluster)));
    // Count `assigned` tasks too. A task becomes `in_progress` only at its worker's next heartbeat, and the
    // proof may finish before then.
    await eventually("a proof is under way", async () => {
      const { assigned = 0, in_progress = 0 } = (await overview()).tasks ?? {};
      return assigned + in_progress > 0;
    });
    // The drill lists the running tasks before and after the failover, and counts those that are in both
    // lists.
    let lists = 0;
    const listed = page.waitForResponse(
      (response) => response.ok() && response.url().includes("/tasks?") && ++lists === 2,
    );
    await page.getByRole("dialog").getByRole("button", { name: "Stop the leader" }).click();

    await page.locator(".drill", { hasText: "Writes resumed" }).waitFor();
    const elected = await events.find("the election", ({ data }) => data.includes("raft.leader_elected"));
    await events.close();
    const { System } = JSON.parse(elected.data);
    const { leader_id, term: next } = System["raft.leader_elected"];
    expect(leader_id).not.toBe(stopped);
    expect(next).toBeGreaterThan(term);
    await page.locator(".drill", { hasText: `${leader_id} is the leader, term ${next}` }).waitFor();
    await page.getByRole("row", { name: leader_id }).getByText("Leader", { exact: true }).waitFor();
    await listed;
  });

  test("the new leader accepts proofs that were in progress, under their original leases", {
    timeout: 3 * PROOF_MS_MAX,
  }, async () => {
    await expect
      .poll(() => page.locator(".drill").textContent(), { timeout: PROOF_MS_MAX })
      .toMatch(/in progress\. The new leader has accepted (it|both|all \d+)\./);
    for (const taskId of tasks) {
      await eventually(
        "the task is completed",
        async () => (await taskOf(stage.cluster, taskId)).status === "completed",
        PROOF_MS_MAX,
      );
      expect(await attemptsOf(stage.cluster, taskId)).toHaveLength(1);
    }
    await page.goto(`/dashboard#/tasks/${tasks[0]}`);
    await page.locator(".timeline li", { hasText: "Attempt 1" }).getByText("proved in").waitFor();
    expect(await page.locator(".timeline").getByText("Attempt 2").count()).toBe(0);
  });

  test("after a reload, the page can start the stopped replica, which rejoins the cluster", async () => {
    await page.goto("/dashboard#/cluster");
    await page.reload();
    const row = page.getByRole("row", { name: stopped });
    await row.getByText("Stopped", { exact: true }).waitFor();
    await row.getByRole("button", { name: "Start" }).click();
    await row.getByText("Follower", { exact: true }).waitFor();
    await page.getByRole("link", { name: "Overview", exact: true }).click();
    await page.getByRole("heading", { name: "Healthy" }).waitFor();
    await page.goto(`/dashboard#/tasks/${tasks[0]}`);
    await page.locator(".timeline").getByText("on 3 of 3 replicas").first().waitFor();
  });
});
