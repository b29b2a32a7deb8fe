/** Tests that the dashboard's numbers and labels say what will happen or what did, and that its parts agree. */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { press } from "./keyboard.ts";
import { openStage, type Stage } from "./stage.ts";

describe.skipIf(browserMissing() !== undefined)("the dashboard", () => {
  let stage: Stage;
  let client: Client;
  let page: Page;

  beforeAll(async () => {
    stage = await openStage({ variables: { ...LONG_LEASES, REPLICAS: "1", SLEEP_AFTER_MS: "0" } });
    client = createClient({ url: stage.cluster.url, onWarning: () => {} });
  });
  afterAll(() => stage?.close());
  beforeEach(async () => {
    ({ page } = await faultlessVisit(stage));
  });

  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();

  async function submit(circuit: string, options: object = {}): Promise<string> {
    await client.circuits.put(circuit, { system: "external" });
    return (await client.tasks.submit(circuit, { input: { n: crypto.randomUUID() }, ...options })).task_id;
  }

  /** Connects a worker that is named after the circuit, and returns the lease of its next task. */
  async function pull(circuit: string): Promise<string> {
    const worker = {
      worker_id: circuit,
      boot_id: "b",
      max_concurrent_tasks: 1,
      capabilities: ["files", "after"],
    };
    await client.workers.register({ ...worker, circuits: [await client.circuits.get(circuit)] });
    return (await client.workers.pull(circuit, { boot_id: "b", max: 1, wait: 10 }))[0]?.lease_id ?? "";
  }

  async function fail(circuit: string, code: string, retryable = false): Promise<void> {
    const failure = { worker_id: circuit, error_code: code, message: "it broke", retryable };
    await client.workers.fail(await pull(circuit), failure);
  }

  async function complete(circuit: string, leaseId?: string): Promise<void> {
    const proof = await client.files.upload(Buffer.from(circuit));
    await client.workers.complete(leaseId ?? (await pull(circuit)), { worker_id: circuit, proof });
  }

  test("names a new circuit whose tasks all fail, in the headline and with a link to them", async () => {
    for (let nth = 0; nth < 10; nth++) {
      await submit("vote");
      await fail("vote", "invalid-input");
    }
    await page.goto("/dashboard");
    await page.getByRole("heading", { name: "Every recent vote task has failed" }).waitFor();
    expect(await page.getByText("failed all recent tasks").count()).toBe(0);
    await page.getByRole("link", { name: "Every recent vote task has failed" }).click();
    await page.waitForURL(/status=failed&circuit=vote/);
    await client.circuits.retire("vote");
  });

  test("counts only the matching tasks that an action will change", async () => {
    const needed = await submit("parent");
    const child = await submit("child", { after: { needed } });
    await complete("parent");
    await page.goto("/dashboard#/tasks?circuit=parent");
    await page.getByLabel("Select all tasks that are shown").check();
    await click("Select all that match");
    await click("Delete");
    await see(/None of the matching tasks can be deleted.*an unfinished task depends on it/);
    await client.tasks.cancel(await submit("parent"));
    await click("Delete");
    await see(/^Their inputs and proofs are deleted.*1 task will be skipped/);
    await click("Delete 1 task");
    await see("1 task was deleted");
    await client.tasks.cancel(child);
  });

  test("doesn't give an attempt's error as the reason for a cancellation", async () => {
    const taskId = await submit("flaky");
    await fail("flaky", "crash", true);
    await client.tasks.cancel(taskId);
    await page.goto(`/dashboard#/tasks/${taskId}`);
    await see("Last error: crash: it broke");
  });

  test("shows a deadline, and says that a retry removes it and can't correct an input", async () => {
    await submit("late");
    await fail("late", "invalid-input");
    const taskId = await submit("late", { deadline: new Date(Date.now() + 3_000).toISOString() });
    await page.goto(`/dashboard#/tasks/${taskId}`);
    await page.locator(".task-header", { hasText: /Expired.*deadline \S/ }).waitFor();
    await click("Retry");
    await see("1 task will lose its deadline, which has passed");
    await page.goto("/dashboard#/tasks?circuit=late&status=failed");
    await page.getByLabel("Select all tasks that are shown").check();
    await click("Retry");
    await see("1 task failed because of its input, which a retry doesn't change");
  });

  test("doesn't call a task unmatched if its circuit has no worker at all", async () => {
    const taskId = await submit("poolless");
    await page.goto("/dashboard#/tasks?circuit=poolless");
    expect(await page.locator("[data-task] small").textContent()).toBe("no worker");
    await page.goto("/dashboard#/circuits");
    expect(await page.getByRole("row", { name: "poolless" }).textContent()).not.toContain("match");
    await client.tasks.cancel(taskId);
  });

  test("a pipeline's diagram agrees with the header after an action, even before it is read again", async () => {
    const first = await submit("step");
    await submit("step", { after: { first } });
    await page.goto(`/dashboard#/tasks/${first}`);
    const own = page.locator(".step[aria-current] .status");
    await own.waitFor();
    await page.route("**/pipeline*", () => {});
    await click("Cancel");
    await click("Cancel the task");
    await page.locator(".task-header .status", { hasText: "Cancelled" }).waitFor();
    expect(await own.textContent()).toBe("Cancelled");
  });

  test("doesn't list a finished task as being proved when the next one starts", async () => {
    await submit("serial", { name: "earlier" });
    const leaseId = await pull("serial");
    await page.goto("/dashboard");
    await page.locator(".being-proved", { hasText: "earlier" }).waitFor();
    await complete("serial", leaseId);
    await page.locator(".being-proved").waitFor({ state: "detached" });
    await page.route(/status=assigned/, () => {});
    const taskId = await submit("serial");
    await Promise.all([page.waitForRequest(/status=assigned/), pull("serial")]);
    expect(await page.locator(".being-proved li").allTextContents()).toEqual([]);
    await client.tasks.cancel(taskId);
  });

  test("names the tasks that use a file", async () => {
    const trace = await client.files.upload(Buffer.from("shared"));
    for (const name of ["older block", "newer block"]) await submit("user", { name, files: { trace } });
    await page.goto("/dashboard#/files");
    await see("newer block");
    await page.goto(`/dashboard#/files/${trace.file_id}`);
    await see("older block");
    await client.tasks.bulk({ action: "cancel", filter: { circuit: "user" } });
  });

  test("reopens the event stream after its first request has failed", async () => {
    const isStream = ({ pathname, searchParams }: URL) =>
      pathname === "/events" && !searchParams.has("limit");
    let hasFailed = false;
    await page.route(isStream, (route) => {
      if (hasFailed || route.request().headers().accept !== "text/event-stream") return route.continue();
      hasFailed = true;
      return route.fulfill({ status: 400 });
    });
    await Promise.all([
      page.waitForResponse((got) => got.ok() && got.request().headers().accept === "text/event-stream"),
      page.goto("/dashboard#/log"),
    ]);
    expect(hasFailed).toBe(true);
  });

  test("keeps the focused row clear of the sticky bars", async () => {
    for (let nth = 0; nth < 10; nth++) await submit("rows", { delay_ms: 3_600_000 });
    await page.setViewportSize({ width: 1280, height: 400 });
    await page.goto("/dashboard#/tasks");
    await page.locator("tbody input").first().check();
    for (const key of [..."j".repeat(9), ..."k".repeat(9)]) {
      await press(page, key);
      const [bar, link, toolbar] = await Promise.all(
        ["header.bar", ":focus", ".selection"].map((selector) => page.locator(selector).boundingBox()),
      );
      if (!bar || !link || !toolbar) throw new Error("an element is invisible");
      expect(link.y).toBeGreaterThanOrEqual(bar.y + bar.height);
      expect(link.y + link.height).toBeLessThanOrEqual(toolbar.y);
    }
  });
});
