/**
 * What an operator sees when something is wrong: a worker that fails all its tasks, a stopped replica, long
 * names and long reasons.
 */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { noop } from "../../src/proofs/built-in/noop/circuit.ts";
import { eventually, followersOf } from "../cluster/harness.ts";
import { submitTask, TestProver } from "../cluster/provers.ts";
import { snarkjsFixture } from "../proofs/registered/fixtures.ts";
import { browserMissing, type Visit, visit } from "./browser.ts";
import { openStage, type Stage } from "./stage.ts";

/** The number of tasks that fail once and are then completed by another worker. */
const RETRIED = 10;
/** The number of tasks that fail permanently, because they are allowed only one attempt. */
const FAILED = 12;
const BROKEN = "us-east-registry-machine-0017";
const GOOD = "eu-central-registry-machine-0042";
const CIRCUIT = "membership-in-the-registry-of-2026";
const REASON = `the prover used 31.8 GiB of 32 GiB; see /var/log/provers/${"0123456789abcdef".repeat(8)}.log`;

/**
 * A browser script that finds words split across lines in tables and the navigation. It skips failure
 * reasons, which may contain a word that is wider than any column.
 */
const BROKEN_WORDS = `[...document.querySelectorAll("nav, table")].flatMap((element) => {
  const found = [];
  const texts = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const text = texts.currentNode;
    if (text.parentElement.closest(".reason, .hidden") !== null) continue;
    for (const { 0: word, index } of text.data.matchAll(/[\\p{L}\\p{N}.…]+/gu)) {
      const range = document.createRange();
      range.setStart(text, index);
      range.setEnd(text, index + word.length);
      const lines = new Set([...range.getClientRects()].map(({ top }) => Math.round(top)));
      if (lines.size > 1) found.push(word);
    }
  }
  return found;
})`;

describe.skipIf(browserMissing() !== undefined)("the dashboard of a cluster in trouble", () => {
  let stage: Stage;
  let seen: Visit;
  let page: Page;

  beforeAll(async () => {
    // Use long leases, because this test's workers send no heartbeats.
    const variables = { BENCH: "on", SLEEP_AFTER_MS: "0", LEASE_MS: "3600000" };
    stage = await openStage({ variables });
    const { cluster } = stage;
    const { verifying_key } = snarkjsFixture("one-signal");
    const artifact = { url: "http://127.0.0.1:9/", sha256: "0".repeat(64), bytes: 1 };
    const definition = {
      system: "groth16",
      verifying_key,
      signals: [{ name: "root", from: "input" }],
      artifacts: { wasm: artifact, zkey: artifact },
    };
    const registered = await cluster.json(`/api/v1/circuits/${CIRCUIT}`, {
      method: "PUT",
      body: JSON.stringify(definition),
    });
    const circuits = [
      { name: "noop", vk_hash: noop.vk_hash },
      { name: CIRCUIT, vk_hash: String(registered.body.vk_hash) },
    ];
    const retried = Array.from({ length: RETRIED }, (_, nth) => ({
      circuit: "noop",
      input: { data: String(nth) },
    }));
    const failed = Array.from({ length: FAILED }, (_, nth) => ({
      circuit: CIRCUIT,
      input: { root: nth + 1 },
      max_attempts: 1,
    }));
    await cluster.post("/api/v1/tasks/batch", { items: [...retried, ...failed] });
    const broken = new TestProver(cluster, BROKEN, RETRIED + FAILED);
    const good = new TestProver(cluster, GOOD, RETRIED);
    await broken.register({ circuits });
    for (const { lease_id } of await broken.take(RETRIED + FAILED))
      await broken.fail(lease_id, { message: REASON });
    await good.register({ circuits });
    let completed = 0;
    await eventually("the other worker has completed all tasks", async () => {
      for (const { lease_id, public_inputs } of await good.take(RETRIED)) {
        await good.complete(lease_id, { proof: {}, public_inputs });
        completed += 1;
      }
      return completed === RETRIED;
    });
  });
  afterAll(() => stage?.close());

  async function open(options: Parameters<typeof visit>[2] = {}): Promise<void> {
    seen = await visit(stage.browser, stage.cluster.url, options);
    page = seen.page;
  }
  async function close(): Promise<void> {
    await page.context().close();
    expect(seen.faults).toEqual([]);
  }
  beforeEach(() => open());
  afterEach(close);

  const rows = () => page.locator("tbody tr");

  test("the overview reports a worker that fails all its tasks, and links to its page", async () => {
    await page.goto("/dashboard");
    await page.getByRole("heading", { name: `${BROKEN} failed all recent tasks` }).waitFor();
    await page.locator(".attention a", { hasText: BROKEN }).first().click();
    await page.getByRole("heading", { name: BROKEN, exact: true }).waitFor();
  });

  test("a worker's page shows the outcome of its own attempts, and who completed the tasks later", async () => {
    await page.goto(`/dashboard#/provers/${BROKEN}`);
    await rows().first().waitFor();
    expect(
      await rows()
        .filter({ hasText: /^Completed/ })
        .count(),
    ).toBe(0);
    // The page shows the 20 most recent tasks.
    const later = rows().filter({ hasText: new RegExp(`^Failed.*Completed by ${GOOD}`) });
    expect(await later.count()).toBe(20 - FAILED);
    await page.goto(`/dashboard#/provers/${GOOD}`);
    await page.getByRole("heading", { name: GOOD, exact: true }).waitFor();
    await rows().first().waitFor();
    expect(
      await rows()
        .filter({ hasText: /^Completed/ })
        .count(),
    ).toBe(RETRIED);
  });

  test("navigating scrolls to the top, and going back restores the scroll position", async () => {
    const position = () => page.evaluate<number>("scrollY");
    await page.setViewportSize({ width: 1280, height: 500 });
    await page.goto("/dashboard#/tasks");
    await rows()
      .nth(RETRIED + FAILED - 1)
      .waitFor();
    await page.evaluate("scrollTo(0, 300)");
    await page.getByRole("link", { name: "Overview", exact: true }).click();
    await page.getByRole("heading", { name: "Throughput" }).waitFor();
    expect(await position()).toBe(0);
    await page.goBack();
    await page.getByRole("heading", { name: "Tasks", exact: true }).waitFor();
    expect(await position()).toBe(300);
  });

  test("focusing a control in the header or the selection's toolbar doesn't scroll the page", async () => {
    await page.setViewportSize({ width: 1280, height: 500 });
    await page.goto("/dashboard#/tasks");
    await rows().first().getByRole("checkbox").check();
    for (const control of ["header a", ".selection button"]) {
      await page.evaluate("scrollTo(0, 100)");
      await page.locator(control).last().focus();
      expect.soft(await page.evaluate("scrollY"), control).toBe(100);
    }
  });

  test.for(["", "tasks", "tasks?status=failed", "circuits", "provers", `provers/${BROKEN}`])(
    "#/%s fits long names and reasons at every width",
    async (view) => {
      await page.goto(`/dashboard#/${view}`);
      await page.locator("main tbody tr").first().waitFor({ state: "attached" });
      const found: Record<number, unknown> = {};
      for (const width of [1280, 1024, 821, 820, 320]) {
        await page.setViewportSize({ width, height: 800 });
        // Wait for the components that measure their width to re-render.
        await page.evaluate(
          "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))",
        );
        const overflow = await page.evaluate("document.documentElement.scrollWidth - innerWidth");
        found[width] = { broken: await page.evaluate(BROKEN_WORDS), overflow };
      }
      const well = { broken: [], overflow: 0 };
      expect(found).toEqual({ 1280: well, 1024: well, 821: well, 820: well, 320: well });
    },
  );

  test.for([
    ["en-US", true],
    ["de-DE", false],
  ] as const)("all times are formatted for the user's locale %s", async ([locale, halves]) => {
    await close();
    await open({ locale });
    for (const view of ["", "log"]) {
      await page.goto(`/dashboard#/${view}`);
      await page
        .locator(view === "" ? ".plot .time" : ".log .when")
        .first()
        .waitFor();
      if (view === "") await page.getByText("As a table").click();
      const [text = ""] = await page.locator("main").allInnerTexts();
      const clocks = text.match(/\b\d?\d:\d\d(:\d\d)?(\s[AP]M)?/g) ?? [];
      expect(clocks.length).toBeGreaterThan(5);
      expect(clocks.filter((clock) => /[AP]M$/.test(clock) !== halves)).toEqual([]);
    }
  });

  test("the form of a registered circuit keeps what was typed, so that a failed task can be corrected", async () => {
    await page.goto(`/dashboard#/submit/${CIRCUIT}`);
    await page.getByLabel("Value of root").fill("77");
    expect(await page.locator(".about").getByText("unknown").allInnerTexts()).toEqual([
      "Their origin is unknown.",
    ]);
    await page.getByRole("button", { name: "Prove", exact: true }).click();
    await page.waitForURL(/#\/tasks\/[0-9a-f-]{36}$/);
    await page.getByRole("link", { name: "New task" }).click();
    await page.getByRole("link", { name: CIRCUIT, exact: true }).click();
    const value = page.getByLabel("Value of root");
    expect(await value.inputValue()).toBe("77");
    await page.getByRole("button", { name: "Clear" }).click();
    expect(await value.inputValue()).toBe("");
  });

  test("both the task filter and the New task view list the circuits", async () => {
    await page.goto("/dashboard#/tasks");
    await page.getByRole("button", { name: "Filter" }).click();
    await page.locator("#circuits option").first().waitFor({ state: "attached" });
    await page.getByRole("button", { name: "Back" }).click();
    await page.getByRole("link", { name: "New task" }).click();
    await page.getByRole("link", { name: CIRCUIT, exact: true }).waitFor();
    const offered = await page
      .getByRole("navigation", { name: "Circuits" })
      .getByRole("link")
      .allInnerTexts();
    expect(offered.indexOf(CIRCUIT)).toBeLessThan(offered.indexOf("merkle"));
  });

  test("the overview lists running proofs, and shows only a count for prefetched tasks", async () => {
    const { cluster } = stage;
    const busy = new TestProver(cluster, "busy", 7);
    await busy.register({ capabilities: ["phases"], prefetch: 6 });
    for (let nth = 0; nth < busy.slots; nth++) await submitTask(cluster);
    const leases = await busy.take(busy.slots);
    await cluster.post("/api/v1/workers/busy/heartbeat", {
      boot_id: busy.boot_id,
      leases: leases.map(({ lease_id }, nth) => ({ lease_id, phase: nth === 0 ? "proving" : "waiting" })),
    });
    await page.goto("/dashboard");
    const shown = page.locator(".being-proved li");
    await shown.first().waitFor();
    expect(await shown.allInnerTexts()).toEqual([
      expect.stringContaining(leases[0]?.task_id.slice(-4) ?? ""),
    ]);
    expect(await page.locator(".figure", { hasText: "Proving" }).locator("strong").textContent()).toBe("1");
    await page.getByRole("link", { name: "All 7 assigned" }).waitFor();
  });

  test("a stopped replica can be started from the overview", async () => {
    const [stopped = ""] = await followersOf(stage.cluster);
    await stage.cluster.fault(stopped, "stop");
    await page.goto("/dashboard");
    await page.getByRole("button", { name: "Start it" }).click();
    await page.locator(".attention li", { hasText: stopped }).waitFor({ state: "detached" });
    expect((await stage.cluster.json(`/replicas/${stopped}/status`)).status).toBe(200);
  });
});
