/**
 * Checks that every view works with a keyboard, a screen reader and a phone, in both themes and at two
 * widths.
 */
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import type { AxeResults } from "axe-core";
import type { Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LONG_LEASES, submitTask, TestProver } from "../cluster/provers.ts";
import { browserMissing, visit } from "./browser.ts";
import { press } from "./keyboard.ts";
import { openStage, type Stage } from "./stage.ts";

const AXE = createRequire(import.meta.url).resolve("axe-core/axe.min.js");
/**
 * A script that records the name of the animation on a highlighted link in the replica diagram. It runs
 * inside the page, because the highlight lasts only until the next refresh and polling could miss it.
 */
const NOTE_ANIMATION = `void (globalThis.notedAnimation = new Promise((resolve) => {
  new MutationObserver(() => {
    const line = document.querySelector(".ring .moved");
    if (line !== null) resolve(getComputedStyle(line).animationName);
  }).observe(document.body, { subtree: true, childList: true, attributes: true });
}))`;
const WIDTHS = [1280, 320] as const;
const THEMES = ["dark", "light"] as const;

describe.skipIf(browserMissing() !== undefined)("the dashboard is accessible", () => {
  let stage: Stage;
  let axe: string;
  let addresses: readonly string[];

  beforeAll(async () => {
    [stage, axe] = await Promise.all([
      openStage({ variables: { ...LONG_LEASES, SLEEP_AFTER_MS: "0" } }),
      readFile(AXE, "utf8"),
    ]);
    const { cluster } = stage;
    const { body } = await cluster.post("/api/v1/tasks/merkle", {
      leaves: ["0x01", "0x02"],
      tags: ["night"],
    });
    const prover = new TestProver(cluster, "prover-1");
    await prover.register();
    await prover.takeOne();
    await submitTask(cluster, { requires: { size: "large" } });
    const views = [
      "",
      "tasks",
      `tasks/${body.task_id}`,
      "circuits",
      "provers",
      "provers/prover-1",
      "cluster",
      "log",
      "submit/merkle",
    ];
    addresses = views.map((view) => `/dashboard#/${view}`);
  });
  afterAll(() => stage?.close());

  /** Returns the page's WCAG 2.2 AA violations, each with the first offending element. */
  async function violations(page: Page): Promise<readonly string[]> {
    const options = { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"] };
    const found = await page.evaluate<AxeResults>(`axe.run(document, ${JSON.stringify(options)})`);
    return found.violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`);
  }

  test.for(WIDTHS.flatMap((width) => THEMES.map((theme) => [width, theme] as const)))(
    "no view has violations or scrolls horizontally at %i px in the %s theme",
    async ([width, colorScheme]) => {
      // The page's Content Security Policy would block the script that axe injects.
      const { page, faults } = await visit(stage.browser, stage.cluster.url, {
        viewport: { width, height: 800 },
        colorScheme,
        reducedMotion: "reduce",
        bypassCSP: true,
      });
      const broken: Record<string, unknown> = {};
      for (const address of addresses) {
        await page.goto(address);
        await page.locator("main h1").first().waitFor();
        await page.locator("main :is(table, form, .timeline, .replica-list, .slots)").first().waitFor();
        if (!(await page.evaluate("'axe' in window"))) await page.addScriptTag({ content: axe });
        const rules = await violations(page);
        if (rules.length > 0) broken[address] = rules;
        const overflow = await page.evaluate<number>("document.documentElement.scrollWidth - innerWidth");
        if (overflow > 0) broken[`${address} is too wide`] = overflow;
        const moving = await page.evaluate<number>("document.getAnimations().length");
        if (moving > 0) broken[`${address} moves`] = moving;
      }
      expect(broken).toEqual({});
      expect(faults).toEqual([]);
      await page.context().close();
    },
  );

  test("a commit triggers no animation when reduced motion is on", async () => {
    const animation = async (reducedMotion: "reduce" | "no-preference") => {
      const { page, faults } = await visit(stage.browser, stage.cluster.url, { reducedMotion });
      await page.goto("/dashboard");
      await page.locator(".ring .link").first().waitFor();
      await page.evaluate(NOTE_ANIMATION);
      await submitTask(stage.cluster);
      const value = await page.evaluate<string>("globalThis.notedAnimation");
      expect(faults).toEqual([]);
      await page.context().close();
      return value;
    };
    expect(await animation("no-preference")).toBe("moved");
    expect(await animation("reduce")).toBe("none");
  });

  test("single-key shortcuts can be turned off", async () => {
    const { page, faults } = await visit(stage.browser, stage.cluster.url);
    await page.goto("/dashboard");
    await page.locator(".ring").first().waitFor();
    // A two-key shortcut must be typed within a second. Freeze the page's clock (until the reload below), so
    // that a slow machine can't miss that window.
    await page.evaluate("void (Date.now = ((now) => () => now)(Date.now()))");
    await press(page, "g", "t");
    await page.getByRole("heading", { name: "Tasks", exact: true }).waitFor();
    await press(page, "?");
    await page.getByLabel("Single-key shortcuts").press("Space");
    await press(page, "Escape", "n", "g", "p");
    expect(page.url()).toContain("#/tasks");
    await page.reload();
    await page.getByRole("heading", { name: "Tasks", exact: true }).waitFor();
    await press(page, "n");
    expect(page.url()).toContain("#/tasks");
    expect(faults).toEqual([]);
    await page.context().close();
  });
});
