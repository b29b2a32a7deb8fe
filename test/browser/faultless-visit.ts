import { expect, onTestFinished } from "vitest";
import { type Visit, visit } from "./browser.ts";
import type { Stage } from "./stage.ts";

/**
 * Opens a page for the current test. When the test finishes, closes the page and fails if it recorded any
 * faults.
 */
export async function faultlessVisit({ browser, cluster }: Stage): Promise<Visit> {
  const seen = await visit(browser, cluster.url);
  onTestFinished(async () => {
    await seen.page.context().close();
    expect(seen.faults).toEqual([]);
  });
  return seen;
}
