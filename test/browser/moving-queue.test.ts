/** Tests the dashboard's bulk actions beside a real pool that keeps proving. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { TaskStatus } from "../../src/api/tasks.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

const BATCH = 500;
const PATIENTLY = { timeout: 120_000 };
const OPEN: TaskStatus[] = ["pending", "assigned", "in_progress"];

describe.skipIf(browserMissing() !== undefined)("the dashboard beside a working pool", () => {
  let stage: Stage;
  let client: Client;
  let page: Page;

  beforeAll(async () => {
    stage = await openStage({ pool: "pool", variables: { REPLICAS: "1" } });
    client = createClient({ url: stage.cluster.url, onWarning: () => {} });
  });
  afterAll(() => stage?.close());
  beforeEach(async () => {
    ({ page } = await faultlessVisit(stage));
    page.setDefaultTimeout(PATIENTLY.timeout);
  });

  let inputs = 0;
  async function submit(tag: string, count: number): Promise<void> {
    for (let left = count; left > 0; left -= BATCH) {
      const items = Array.from({ length: Math.min(left, BATCH) }, () => ({
        circuit: "merkle",
        input: { leaves: [(++inputs).toString(16).padStart(8, "0")] },
        tags: [tag],
      }));
      expect((await stage.cluster.post("/api/v1/tasks/batch", { items })).body).toMatchObject({
        items: items.map(() => ({ status: "pending" })),
      });
    }
  }

  async function countOf(tag: string, status: TaskStatus | TaskStatus[]): Promise<number> {
    const action = Array.isArray(status) ? "cancel" : "delete";
    return (await client.tasks.bulk({ action, filter: { tag, status }, dry_run: true })).matched;
  }

  async function nextProof(tag: string): Promise<void> {
    const before = await countOf(tag, "completed");
    await expect.poll(() => countOf(tag, "completed"), PATIENTLY).toBeGreaterThan(before);
  }

  const numberIn = (text: string | null | undefined): number => Number(text?.replace(/\D/g, "") ?? 0);

  /** Opens the dialog for all matching tasks, runs `meanwhile`, confirms, and returns the numbers that were shown. */
  async function changeAll(verb: string, query: string, meanwhile: () => Promise<unknown>) {
    await page.goto("about:blank");
    await page.goto(`/dashboard#/tasks?${query}`);
    await page.getByLabel("Select all tasks that are shown").check();
    await page.getByRole("button", { name: "Select all that match" }).click();
    await page.getByRole("toolbar").getByRole("button", { name: verb }).click();
    const yes = page.getByRole("dialog").getByRole("button", { name: verb });
    const asked = numberIn(await yes.textContent());
    await meanwhile();
    await yes.click();
    const outcome = page.locator(".notices p").or(page.getByRole("dialog").getByText("has changed"));
    const text = (await outcome.textContent()) ?? "";
    expect(text).toMatch(/^[\d,]+ tasks? (was|were) /);
    const skipped = numberIn(/([\d,]+) tasks? (was|were) skipped/.exec(text)?.[1]);
    return { asked, changed: numberIn(text.split(" ")[0]), skipped };
  }

  test.for([300, 10_000])(
    "deletes, cancels and retries in a batch of %i",
    { timeout: 600_000 },
    async (size) => {
      const tag = `batch-${size}`;
      await submit(tag, size);
      await nextProof(tag);

      const proofs = async () => (await client.tasks.list({ tag, status: "completed", limit: BATCH })).items;
      const deleted = await changeAll("Delete", `tag=${tag}&status=completed`, async () => {
        await nextProof(tag);
        await nextProof(tag);
      });
      expect(deleted).toEqual({ asked: deleted.asked, changed: deleted.asked, skipped: 0 });
      expect((await proofs()).length, "the proofs that arrived later remain").toBeGreaterThanOrEqual(2);

      const cancelled = await changeAll("Cancel", `tag=${tag}`, async () => {
        await nextProof(tag);
        await client.tasks.submit("merkle", { leaves: [`ff${size}`], tags: [tag], delay_ms: 3_600_000 });
      });
      expect(cancelled.skipped).toBeGreaterThan(0);
      expect(cancelled.changed + cancelled.skipped).toBe(cancelled.asked);
      expect([await countOf(tag, "cancelled"), await countOf(tag, OPEN)]).toEqual([cancelled.changed, 0]);
      const [later] = (await client.tasks.list({ tag, limit: 1 })).items;
      expect(later?.status).toBe("scheduled");

      const retried = await changeAll("Retry", `tag=${tag}&status=cancelled`, async () => {
        const [gone] = (await client.tasks.list({ tag, status: "cancelled", limit: 1 })).items;
        await client.tasks.delete(gone?.task_id ?? "");
        await client.tasks.cancel(later?.task_id ?? "");
      });
      expect(retried).toEqual({ asked: cancelled.changed, changed: cancelled.changed - 1, skipped: 1 });
      expect(await countOf(tag, "cancelled")).toBe(1);
      await client.tasks.bulk({ action: "cancel", filter: { tag } });
    },
  );
});
