/** Tests the dashboard's DOM size, request rate and bulk actions with 10,000 tasks and 1,000 provers. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { BulkDone } from "../../src/api/tasks.ts";
import { noop } from "../../src/proofs/built-in/noop/circuit.ts";
import { eventually } from "../cluster/harness.ts";
import { TestProver } from "../cluster/provers.ts";
import { browserMissing, type Visit } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

const TASKS = 10_000;
const BATCH = 500;
const PROVERS = 1_000;
const ELEMENTS_MAX = 15_000;
const WATCHED_MS = 30_000;
const STEP_MS = 2_000;
const WAIT = { timeout: 15_000 };

describe.skipIf(browserMissing() !== undefined)("the dashboard of a large cluster", () => {
  let stage: Stage;
  let seen: Visit;
  let page: Page;
  /** The ID of a task that is leased to a worker. */
  let taskId: string;

  async function submit(tags: readonly string[], first = 0, length = 1): Promise<void> {
    const items = Array.from({ length }, (_, nth) => {
      const tag = tags[nth % tags.length];
      return { circuit: "noop", input: { data: `${tag} ${first + nth}` }, tags: [tag], max_attempts: 1 };
    });
    const { status, text } = await stage.cluster.post("/api/v1/tasks/batch", { items });
    if (status >= 300) throw new Error(text);
  }

  beforeAll(async () => {
    // The long lease keeps the provers active although they send no heartbeats.
    stage = await openStage({ variables: { BENCH: "on", LEASE_MS: "3600000" } });
    const { cluster } = stage;
    for (let first = 0; first < TASKS; first += BATCH) await submit(["even", "odd"], first, BATCH);
    const circuits = [{ name: "noop", vk_hash: noop.vk_hash }];
    for (let first = 0; first < PROVERS; first += 50) {
      const provers = Array.from(
        { length: 50 },
        (_, nth) => new TestProver(cluster, `prover-${first + nth}`, 4),
      );
      await Promise.all(provers.map((prover) => prover.register({ circuits })));
    }
    const busy = new TestProver(cluster, "prover-0", 4);
    const [failing, proving, ...others] = await busy.take(4);
    if (failing === undefined || proving === undefined) throw new Error("the prover got no tasks");
    await busy.fail(failing.lease_id, { retryable: false });
    taskId = proving.task_id;
    await busy.heartbeat([proving, ...others].map(({ lease_id }) => lease_id));
  }, 180_000);
  afterAll(() => stage?.close());
  beforeEach(async () => {
    seen = await faultlessVisit(stage);
    page = seen.page;
  });

  /** Opens a view, and waits for all its requests to finish. */
  async function open(view: string): Promise<void> {
    await page.goto(`/dashboard#/${view}`);
    await page.locator("main :is(table, form, .replica-list, .timeline)").first().waitFor();
    await eventually("all requests have ended", async () => seen.pending.size === 0);
  }

  test.for(["", "tasks", "provers", "provers/prover-0", "cluster", "log", "submit/noop"])(
    "the view #/%s has at most 15,000 elements, even when fully expanded",
    async (view) => {
      await open(view);
      const rows = page.locator("tbody tr");
      // The Log replaces its newest rows with older ones, whereas the other lists grow.
      const position = async () => (view === "log" ? rows.last().textContent() : rows.count());
      const more = page.getByRole("button", { name: /^(More|Show (older|up to))/ });
      while ((await more.count()) > 0) {
        const before = await position();
        await more.click();
        await expect.poll(position, WAIT).not.toBe(before);
      }
      if (view === "tasks" || view === "provers") expect(await page.locator("tbody tr").count()).toBe(500);
      expect(await page.locator("*").count()).toBeLessThanOrEqual(ELEMENTS_MAX);
      if (view !== "log") return;
      expect(await page.locator(".log-end").textContent()).toBe("Older events are no longer stored.");
      await page.getByRole("button", { name: "Show the newest" }).click();
      await expect.poll(() => page.locator("tbody tr").count(), WAIT).toBe(100);
    },
  );

  test.for([
    "",
    "tasks",
    "tasks?status=failed",
    "tasks/{id}",
    "provers",
    "provers/prover-0",
    "cluster",
    "log",
  ])(
    "while the cluster is busy, the view #/%s sends at most two requests every two seconds",
    async (view) => {
      await page.clock.install();
      await open(view.replace("{id}", taskId));
      const now = () => page.evaluate(() => Date.now());
      const [began, before] = [await now(), seen.requests.length];
      for (let passed = 0; passed < WATCHED_MS; passed += STEP_MS) {
        await submit([`busy ${view}`], passed);
        await page.clock.runFor(STEP_MS);
        await eventually("all requests have ended", async () => seen.pending.size === 0);
      }
      const sent = seen.requests.length - before;
      // Use the elapsed time instead of the loop count, because the page's clock also advances between steps.
      const steps = ((await now()) - began) / STEP_MS;
      expect(sent).toBeLessThanOrEqual(2 * (steps + 1));
      // Make sure that the page was actually polling.
      expect(sent).toBeGreaterThan(steps / 2);
    },
  );

  test("a cancellation leaves out a task that is submitted while its dialog is open", async () => {
    const cancelled = async () => {
      const dryRun = { action: "retry", filter: { status: "cancelled" }, dry_run: true };
      return (await stage.cluster.post<BulkDone>("/api/v1/tasks/bulk", dryRun)).body.matched;
    };
    const matching = async () => {
      const dryRun = { action: "cancel", filter: { tag: "even" }, dry_run: true };
      return (await stage.cluster.post<BulkDone>("/api/v1/tasks/bulk", dryRun)).body.matched;
    };
    const tasks = (number: number) => `${number.toLocaleString("en")} tasks`;
    const dialog = page.getByRole("dialog");
    const number = await matching();

    await open("tasks?tag=even");
    await page.getByRole("checkbox").first().check();
    await page.getByRole("button", { name: "Select all that match" }).click();
    await page.getByRole("toolbar").getByRole("button", { name: "Cancel" }).click();
    await dialog.getByRole("heading", { name: tasks(number) }).waitFor();

    await submit(["even"], TASKS);
    await dialog.getByRole("button", { name: `Cancel ${tasks(number)}` }).click();
    await page.getByText(`${tasks(number)} were cancelled`).waitFor();
    expect([await cancelled(), await matching()]).toEqual([number, 1]);
  });

  test("a list is the same after going back and after a reload", async () => {
    const ids = () => page.locator("[data-task]").evaluateAll((rows) => rows.map((row) => row.dataset.task));
    await open("tasks?tag=odd&status=pending");
    const listed = await ids();
    expect(listed).toHaveLength(100);
    await page.getByRole("link", { name: "Overview", exact: true }).click();
    await page.locator(".ring").waitFor();
    await page.goBack();
    await expect.poll(ids, WAIT).toEqual(listed);
    await page.reload();
    await expect.poll(ids, WAIT).toEqual(listed);
  });
});
