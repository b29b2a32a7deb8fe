import { expect, onTestFinished } from "vitest";
import { type Visit, visit } from "./browser.ts";
import type { Stage } from "./stage.ts";

/** A page that closes with the test, and fails it if it has reported a fault. */
export async function faultlessVisit({ browser, cluster }: Stage): Promise<Visit> {
  const seen = await visit(browser, cluster.url);
  onTestFinished(async () => {
    await seen.page.context().close();
    expect(seen.faults).toEqual([]);
  });
  return seen;
}
