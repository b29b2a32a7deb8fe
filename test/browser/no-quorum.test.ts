/**
 * The dashboard matters most during an outage. Without a quorum it must still show data, report the problem
 * and recover automatically.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import type { Overview } from "../../src/api/overview.ts";
import { allHealthy, leaderOf, waitUntilApplied } from "../cluster/harness.ts";
import { submitTask, TestProver } from "../cluster/provers.ts";
import { browserMissing, type Visit, visit } from "./browser.ts";
import { enabledActions } from "./enabled-actions.ts";
import { openStage, type Stage } from "./stage.ts";

describe.skipIf(browserMissing() !== undefined)("the dashboard without a quorum", () => {
  let stage: Stage;
  let seen: Visit;
  let taskId: string;

  beforeAll(async () => {
    // The page of an idle cluster would notice each change only after 30 seconds or more.
    stage = await openStage({ variables: { SLEEP_AFTER_MS: "0" } });
    const { cluster } = stage;
    taskId = await submitTask(cluster);
    await new TestProver(cluster, "prover-1").register({ circuits: [] });
    // Make sure that the surviving replica has applied both writes.
    await waitUntilApplied(cluster);
    seen = await visit(stage.browser, cluster.url);
  });
  afterAll(() => stage?.close());
  afterEach(() => expect(seen.faults).toEqual([]));

  test("shows a read-only view of the last replica's state when two of three are stopped", async () => {
    const { cluster } = stage;
    await cluster.fault("coordinator-1", "stop");
    await cluster.fault("coordinator-3", "stop");
    const { page } = seen;
    await page.goto("/dashboard");
    await page.getByRole("heading", { name: "No quorum" }).waitFor();
    await page.getByText("1 of 3 replicas are responding").first().waitFor();
    const { applied_index = 0 } = (await cluster.json<Overview>("/api/v1/overview")).body;
    await page
      .getByText(`shows what coordinator-2 knows, up to log entry ${applied_index.toLocaleString("en")}`)
      .first()
      .waitFor();
    await page.getByRole("button", { name: "Start it" }).first().waitFor();
    await page.getByRole("link", { name: "Cluster", exact: true }).click();
    await page.getByRole("row", { name: "coordinator-1" }).getByRole("button", { name: "Start" }).waitFor();
    await page.getByRole("link", { name: "Tasks", exact: true }).click();
    await page.getByRole("cell", { name: "Waiting" }).waitFor();
    await page.getByRole("link", { name: "Workers", exact: true }).click();
    await page.getByRole("cell", { name: "prover-1" }).first().waitFor();
    expect(await enabledActions(page, "provers/prover-1", `tasks/${taskId}`)).toEqual([]);
    await page.locator(".timeline").getByText("on 1 replica; 2 do not respond").waitFor();
  });

  test("recovers without a reload when a second replica starts", async () => {
    await seen.page.getByRole("link", { name: "Overview", exact: true }).click();
    await stage.cluster.fault("coordinator-1", "start");
    await seen.page.getByRole("heading", { name: "cannot tolerate another failure" }).waitFor();
    // `enabledActions` found nothing in the previous test. Check that it does find actions once there is a
    // quorum.
    expect(await enabledActions(seen.page, `tasks/${taskId}`)).toEqual(
      expect.arrayContaining(["provers: Drain", "submit/merkle: Prove", `tasks/${taskId}: Cancel`]),
    );
  });

  test("a drill's result gives way when the cluster loses its quorum", async () => {
    const { cluster } = stage;
    const { page } = seen;
    await cluster.fault("coordinator-3", "start");
    await allHealthy(cluster);
    await page.goto("/dashboard#/");
    await page.getByRole("button", { name: "Stop the leader" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Stop the leader" }).click();
    await page.getByRole("button", { name: "Dismiss the result" }).waitFor();
    await page.getByText("Writes resumed").waitFor();
    await cluster.fault(await leaderOf(cluster), "stop");
    await page.getByRole("heading", { name: "No quorum" }).waitFor();
    await page.getByText("Writes resumed").waitFor({ state: "detached" });
  });

  test("still loads when all replicas are stopped", async () => {
    for (const replica of stage.cluster.names) await stage.cluster.fault(replica, "stop");
    await seen.page.reload();
    await seen.page.getByText("0 of 3 replicas are responding").first().waitFor();
  });
});
