/** The dashboard of a cluster with one replica and no worker. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

test.skipIf(browserMissing() !== undefined)(
  "before the first task, the overview shows warnings alongside the Try it section",
  async ({ onTestFinished }) => {
    const stage = await openStage({ variables: { REPLICAS: "1" } });
    onTestFinished(() => stage.close());
    const { page } = await faultlessVisit(stage);
    await page.goto("/dashboard#/");
    await page.getByRole("heading", { name: "Try it" }).waitFor();
    expect(await page.locator(".problems").allInnerTexts()).toEqual([
      expect.stringMatching(/Needs attention.*only one voter/is),
    ]);
  },
);

describe.skipIf(browserMissing() !== undefined)("the dashboard of a single-replica cluster", () => {
  let stage: Stage;
  let taskId: string;
  beforeAll(async () => {
    stage = await openStage({ variables: { REPLICAS: "1", FAULTS: "off", BENCH: "on" } });
    ({ task_id: taskId } = await createClient({ url: stage.cluster.url }).tasks.submit("noop", {
      data: "alone",
    }));
  });
  afterAll(() => stage?.close());

  test("a task's page mentions the missing worker only once, and no page offers a leadership transfer", async () => {
    const { page } = await faultlessVisit(stage);
    await page.goto(`/dashboard#/tasks/${taskId}`);
    await page.getByRole("link", { name: "See the workers", exact: true }).waitFor();
    await page.getByRole("button", { name: "Cancel" }).waitFor();
    expect
      .soft((await page.locator(".task").allInnerTexts()).join().match(/no (worker|pool)/gi))
      .toHaveLength(1);
    for (const [view, last] of [
      ["cluster", "Replication"],
      ["", "Needs attention"],
    ] as const) {
      await page.goto(`/dashboard#/${view}`);
      await page.getByRole("heading", { name: last }).first().waitFor();
      expect.soft(await page.getByText(/Transfer leadership/).count()).toBe(0);
    }
  });
});
