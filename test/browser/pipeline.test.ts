/** Tests the pipeline diagram on a task's page, with 7 and with 1,000 tasks. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { recorded } from "../circuits/index.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { press, tabTo } from "./keyboard.ts";
import { openStage, type Stage } from "./stage.ts";

const WORKER = { worker_id: "gpu", boot_id: "boot" };
const { verifying_key, proof, public_inputs } = recorded("mul");

describe.skipIf(browserMissing() !== undefined)("a pipeline on the dashboard", () => {
  let stage: Stage;
  let client: Client;
  let page: Page;
  let inputs = 0;

  beforeAll(async () => {
    // Use long leases, because this test's worker sends only one heartbeat.
    stage = await openStage({ variables: { REPLICAS: "1", SLEEP_AFTER_MS: "0", LEASE_MS: "3600000" } });
    client = createClient({ url: stage.cluster.url });
    const signals = [{ name: "o" }, { name: "p", from: "input" }] as const;
    for (const name of ["block-range", "aggregate"])
      await client.circuits.put(name, { system: "groth16", verifying_key, signals: [...signals] });
    const circuits = [await client.circuits.get("block-range")];
    await client.workers.register({ ...WORKER, max_concurrent_tasks: 20, circuits });
  });
  afterAll(() => stage?.close());
  beforeEach(async () => {
    ({ page } = await faultlessVisit(stage));
  });

  /**
   * Submits a tree of dependent tasks. Then completes the first leaf, fails the second, and reports 50%
   * progress on the third.
   */
  async function tree(leaves: number, fanIn: number): Promise<{ root: string; failed: string }> {
    const submit = async (circuit: string, afters: readonly object[]): Promise<string[]> => {
      const ids: string[] = [];
      for (let at = 0; at < afters.length; at += 500) {
        const items = afters
          .slice(at, at + 500)
          .map((after) => ({ circuit, after, input: { p: 2, s: ++inputs } }));
        const { body } = await stage.cluster.post<{ items: { task_id: string }[] }>("/api/v1/tasks/batch", {
          items,
        });
        ids.push(...body.items.map(({ task_id }) => task_id));
      }
      return ids;
    };
    let level = await submit("block-range", new Array(leaves).fill({}));
    while (level.length > 1) {
      const parts = Array.from({ length: Math.ceil(level.length / fanIn) }, (_, nth) =>
        level.slice(nth * fanIn, (nth + 1) * fanIn).map((id, at) => [`part-${at}`, id]),
      );
      level = await submit("aggregate", parts.map(Object.fromEntries));
    }
    const { worker_id, boot_id } = WORKER;
    const pulled = await stage.cluster.post<{ leases: { lease_id: string; task_id: string }[] }>(
      `/api/v1/workers/${worker_id}/pull`,
      { boot_id, max: 3 },
    );
    const [done, failed, running] = pulled.body.leases;
    if (!done || !failed || !running) throw new Error(pulled.text);
    await client.workers.complete(done.lease_id, { worker_id, proof, public_inputs });
    const failure = { error_code: "bad-block", message: "block 21000007 has no receipts", retryable: false };
    await client.workers.fail(failed.lease_id, { worker_id, ...failure });
    await client.workers.heartbeat(worker_id, {
      boot_id,
      leases: [{ lease_id: running.lease_id, progress: 0.5 }],
    });
    await client.tasks.wait(level[0] ?? "").catch(() => undefined);
    return { root: level[0] ?? "", failed: failed.task_id };
  }

  async function overflowAt390(): Promise<unknown> {
    await page.setViewportSize({ width: 390, height: 800 });
    await page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
    return page.evaluate("document.documentElement.scrollWidth - innerWidth");
  }

  test("a small pipeline shows the root cause of its failure, and retrying that task reopens its dependents", async () => {
    const { root, failed } = await tree(4, 2);
    await page.goto(`/dashboard#/tasks/${root}`);
    const statuses = () => page.locator(".step .status").allTextContents();
    await page.locator(".step progress[value='0.5']").waitFor();
    expect(await statuses()).toEqual([
      "Completed",
      "Failed",
      "Proving",
      "Waiting",
      "Failed",
      "Blocked",
      "Failed",
    ]);
    const cause = page.locator(".pipeline .note");
    expect(await cause.textContent()).toMatch(/2 tasks failed with it.*block 21000007 has no receipts/);
    expect(await overflowAt390()).toBe(0);

    await tabTo(page, (await cause.locator("a").textContent()) ?? "");
    await press(page, "Enter");
    await page.locator(`.step[aria-current][href$="${failed}"]`).waitFor();
    await tabTo(page, "Retry");
    await press(page, "Enter");
    await page.getByRole("dialog").getByText("2 later pipeline steps will be reopened").waitFor();
    await tabTo(page, "Retry the task");
    await press(page, "Enter");
    await expect.poll(statuses, { timeout: 20_000 }).not.toContain("Failed");
    await client.tasks.bulk({ action: "cancel", filter: { circuit: "block-range" } });
  });

  test("a thousand tasks collapse into levels with counts, which can be expanded by keyboard", async () => {
    const { root } = await tree(750, 4);
    await page.goto(`/dashboard#/tasks/${root}`);
    const first = page.locator(".folded").first();
    expect(await first.textContent()).toMatch(/Level 1: 750 tasks of block-range.*747 Waiting.*1 Completed/);
    await first.locator("progress").waitFor();
    expect(await page.locator(".step").count()).toBeLessThan(10);
    expect(await overflowAt390()).toBe(0);
    await tabTo(page, "Show all");
    await press(page, "Enter");
    await expect.poll(() => first.locator(".step").count()).toBe(750);
    await press(page, "Space");
    await expect.poll(() => first.locator(".step").count()).toBe(2);
  });
});
