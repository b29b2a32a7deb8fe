/**
 * Tests the dashboard for a run of named tasks whose only prover keeps failing with a non-retryable error.
 */
import type { Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { browserMissing, type Visit, visit } from "./browser.ts";
import { openStage, type Stage } from "./stage.ts";

const ODD = "<img src=x>\u202Eblock-13.bin";
const SHOWN = "<img src=x>block-13.bin";
const ERROR = "exit-65: no CUDA device";

describe.skipIf(browserMissing() !== undefined)("the dashboard of a run with a broken prover", () => {
  let stage: Stage;
  let seen: Visit;
  let page: Page;
  let last: string;

  beforeAll(async () => {
    stage = await openStage({ variables: { REPLICAS: "1", SLEEP_AFTER_MS: "0", LEASE_MS: "3600000" } });
    const client = createClient({ url: stage.cluster.url });
    for (const name of ["block", "other"]) await client.circuits.put(name, { system: "external" });
    const ids: string[] = [];
    for (let n = 1; n <= 20; n++) {
      const task = { input: { n }, tags: ["night"], name: n === 13 ? ODD : `block-${n}.bin` };
      ids.push((await client.tasks.submit("block", task)).task_id);
    }
    await client.tasks.submit("other", { input: {} });
    last = (await client.tasks.submit("other", { after: { block: ids[12] ?? "" } })).task_id;
    const circuits = [await client.circuits.get("block")];
    const pool = { boot_id: "1", max_concurrent_tasks: 1, capabilities: ["files"] };
    await client.workers.register({
      ...pool,
      worker_id: "gpu",
      circuits: [await client.circuits.get("range")],
    });
    const workerId = "gpu.block";
    await client.workers.register({ ...pool, worker_id: workerId, circuits });
    for (let n = 1; n <= 14; n++) {
      const [{ lease_id = "" } = {}] = await client.workers.pull(workerId, {
        boot_id: "1",
        max: 1,
        wait: 5,
      });
      const failure = {
        worker_id: workerId,
        error_code: "exit-65",
        message: "no CUDA device",
        retryable: false,
      };
      if (n <= 3)
        await client.workers.complete(lease_id, {
          worker_id: workerId,
          proof: await client.files.upload(Buffer.from("1")),
        });
      else if (n <= 13) await client.workers.fail(lease_id, failure);
    }
    seen = await visit(stage.browser, stage.cluster.url);
    page = seen.page;
  });
  afterAll(async () => {
    await stage?.close();
    expect(seen.faults).toEqual([]);
  });

  test("the headline reports the problem that blocks the most tasks, and failed tasks are listed by name", async () => {
    await page.goto("/dashboard");
    await page.getByRole("heading", { name: "7 tasks are waiting for a repair" }).waitFor();
    const items = page.locator(".attention li");
    expect(await items.first().textContent()).toContain(`gpu.block: ${ERROR}`);
    await items.getByText(`10 block tasks failed: ${SHOWN}, block-12.bin, block-11.bin, …`).waitFor();
    await page.locator(".being-proved").getByText("block-14.bin").waitFor();
  });

  test.for(["circuits", "tasks?tag=night"])(
    "#/%s shows the error instead of a time estimate",
    async (view) => {
      await page.goto(`/dashboard#/${view}`);
      await page.getByText(`waiting for a worker to be fixed: ${ERROR}`).waitFor();
      expect(await page.locator("main").textContent()).not.toMatch(/about .* left/);
    },
  );

  test("on a phone, a circuit's error uses the full width", async () => {
    const viewport = page.viewportSize();
    await page.setViewportSize({ width: 390, height: 800 });
    await page.goto("/dashboard#/circuits");
    const box = await page.locator(".circuit-list .reason").boundingBox();
    if (viewport !== null) await page.setViewportSize(viewport);
    expect(box?.width).toBeGreaterThan(300);
  });

  test("both the pool and its command worker are shown as failing", async () => {
    await page.goto("/dashboard#/provers");
    await page.getByText("10 of these tasks failed permanently").waitFor();
    expect(await page.locator("tbody .status").allInnerTexts()).toEqual(["Failing", "Active", "Failing"]);
  });

  test("the list, the pipeline and the task's page show the name before the id, as text", async () => {
    await page.goto("/dashboard#/tasks?status=failed&tag=night");
    await page.getByRole("link", { name: /^block-4\.bin [0-9a-f]{8}…/ }).waitFor();
    await page.goto(`/dashboard#/tasks/${last}`);
    await page.getByText(`Root cause: ${SHOWN}`).waitFor();
    await page.locator(".step", { hasText: SHOWN }).click();
    await page.locator("h1", { hasText: SHOWN }).waitFor();
    expect(await page.locator("main img").count()).toBe(0);
  });
});
