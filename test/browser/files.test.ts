/** Tests the dashboard's file list. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

describe.skipIf(browserMissing() !== undefined)("the files on the dashboard", () => {
  let stage: Stage;
  beforeAll(async () => {
    stage = await openStage({ variables: { REPLICAS: "1" } });
  });
  afterAll(() => stage?.close());

  test("the file list can delete an unused file, and links a file in use to its task", async () => {
    const { files, circuits, tasks } = createClient({ url: stage.cluster.url });
    await circuits.put("job", { system: "external" });
    const used = await files.upload(new Uint8Array(5));
    const { task_id } = await tasks.submit("job", { files: { used } });
    await files.upload(new Uint8Array(7));
    const { page } = await faultlessVisit(stage);
    await page.goto("/dashboard#/files");
    await page.getByText("1 hold").waitFor();
    await page.getByText("2 files, 12 B in all").waitFor();
    const [{ created_at = "" } = {}] = (await files.list()).items;
    expect(Math.abs(Date.now() - Date.parse(created_at))).toBeLessThan(3_600_000);
    await page
      .getByText(String(new Date(created_at).getFullYear()))
      .first()
      .waitFor();
    for (const width of [320, 821, 1_181]) {
      await page.setViewportSize({ width, height: 700 });
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(width);
    }
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    await page.getByRole("button", { name: "Delete the file" }).click();
    await page.getByText("1 hold").waitFor({ state: "detached" });
    await page.setViewportSize({ width: 390, height: 700 });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(390);
    expect((await files.list()).items).toMatchObject([{ file_id: used.file_id }]);
    expect(await page.locator("td a").getAttribute("href")).toBe(`#/tasks/${task_id}`);
  });
});
