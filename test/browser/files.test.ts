/** Tests the dashboard's file list, and the page of a file. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { hasS3, type S3Server, startS3 } from "../support/s3.ts";
import { browserMissing } from "./browser.ts";
import { faultlessVisit } from "./faultless-visit.ts";
import { openStage, type Stage } from "./stage.ts";

describe.skipIf(browserMissing() !== undefined).for(["R2", "S3"])("the dashboard's files in %s", (store) => {
  let stage: Stage;
  let s3: S3Server | undefined;
  const isSkipped = store === "S3" && !hasS3();
  beforeAll(async () => {
    if (isSkipped) return;
    s3 = store === "S3" ? await startS3() : undefined;
    stage = await openStage({ variables: { REPLICAS: "1", ...s3?.variables } });
  });
  beforeEach(({ skip }) => skip(isSkipped, "SeaweedFS is missing: set WEED to its path"));
  afterAll(async () => {
    await stage?.close();
    await s3?.stop();
  });

  test("the file list can delete an unused file, and links a file in use to its task", async () => {
    const { files, circuits, tasks } = createClient({ url: stage.cluster.url });
    await circuits.put("job", { system: "external" });
    const used = await files.upload(new Uint8Array(5));
    const { task_id } = await tasks.submit("job", { files: { used } });
    await files.upload(new Uint8Array(7));
    const { page } = await faultlessVisit(stage);
    await page.goto("/dashboard#/files");
    await page.getByText("1 upload that no task uses yet").waitFor();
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
    await page.setViewportSize({ width: 375, height: 700 });
    const remove = page.getByRole("button", { name: "Delete", exact: true });
    const [button, note] = [
      await remove.boundingBox(),
      await page.getByText("Will be deleted").boundingBox(),
    ];
    expect(button?.x).toBeGreaterThanOrEqual((note?.x ?? Number.NaN) + (note?.width ?? 0));
    await remove.click();
    await page.getByRole("button", { name: "Delete the file" }).click();
    await page.getByText("1 upload that no task uses yet").waitFor({ state: "detached" });
    await page.setViewportSize({ width: 390, height: 700 });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(390);
    expect((await files.list()).items).toMatchObject([{ file_id: used.file_id }]);
    expect(await page.locator("td div a").getAttribute("href")).toBe(`#/tasks/${task_id}`);
  });

  test("a file's page is found by its ID, its hash or its task, and links to all its tasks", async () => {
    const { files, circuits, tasks } = createClient({ url: stage.cluster.url });
    await circuits.put("job", { system: "external" });
    const older = await files.upload(new Uint8Array(9));
    // The list merges the stored records with those that haven't been written yet.
    await createClient({ url: stage.cluster.url }).cluster.checkpoint();
    const trace = await files.upload(new Uint8Array(11));
    const ids: string[] = [];
    for (const n of [1, 2, 3])
      ids.push((await tasks.submit("job", { input: { n }, files: { trace } })).task_id);
    const { page } = await faultlessVisit(stage);
    await page.setViewportSize({ width: 390, height: 700 });
    await page.goto("/dashboard#/files");
    await page.locator("tbody tr").first().getByRole("link", { name: "trace" }).waitFor();
    await page.locator("tbody tr").nth(1).locator(`[data-id="${older.sha256}"]`).waitFor();
    for (const text of [trace.file_id, trace.sha256.toUpperCase()]) {
      await page.goto("/dashboard#/");
      await page.getByRole("searchbox").fill(text);
      await page.keyboard.press("Enter");
      await page.getByText(trace.sha256).waitFor();
    }
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(390);
    for (const taskId of ids) await page.locator(`a[href="#/tasks/${taskId}"]`).waitFor();
    await page.locator(`a[href="#/tasks/${ids[0]}"]`).click();
    await page.locator(`a[href="#/files/${trace.file_id}"]`).waitFor();
  });
});
