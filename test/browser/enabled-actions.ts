/** Finds the dashboard's enabled buttons that modify the cluster. */
import type { Page } from "playwright-core";

const VIEWS = ["", "tasks", "circuits", "provers", "cluster", "log", "submit/merkle"] as const;
/** Buttons that write to the log, or that change the leader. */
const CHANGES =
  /^(prove|cancel|delete|pause|resume|retry|start now|drain|remove|stop the leader|transfer leadership|write a checkpoint)/i;

/** Lists the enabled buttons that modify the cluster, across the standard views and those in `more`. */
export async function enabledActions(page: Page, ...more: readonly string[]): Promise<readonly string[]> {
  const offered: string[] = [];
  for (const view of [...VIEWS, ...more]) {
    // Start from a blank page, so that nothing remains of the previous view.
    await page.goto("about:blank");
    const role = page.waitForResponse((response) => response.url().endsWith("/api/v1/session"));
    await page.goto(`/dashboard#/${view}`);
    await page.locator("main :is(table, form, .facts, .timeline, .replica-list)").first().waitFor();
    // The page enables no actions until it knows the session's role.
    await (await role).finished();
    await page.evaluate("new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))");
    const names = await page.locator("main button:enabled").allInnerTexts();
    offered.push(...names.filter((name) => CHANGES.test(name.trim())).map((name) => `${view}: ${name}`));
  }
  return offered;
}
