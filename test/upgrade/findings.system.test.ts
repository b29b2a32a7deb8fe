/** Tests that findings keep their urgency while replicas, routers and monitors of two releases are mixed. */
import { expect, onTestFinished, test } from "vitest";
import { withFindings } from "../../src/api/findings/previous-release.ts";
import type { Overview } from "../../src/api/overview.ts";
import { outcomeOf } from "../cli/in-process.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { startOlder, switchCode } from "./older-replicas.ts";

/** The last release whose warnings have no codes. Delete this test along with `previous-release.ts`. */
const WITHOUT_CODES = "0.17.0";

const urgencies = ({ findings }: Overview) => findings.map(({ title, urgent }) => [title, urgent]);

test.for<[string, Record<string, string>]>([
  ["passes", {}],
  ["fails", { MAX_BACKLOGG: "10" }],
])("a monitor that %s before an upgrade does so at every step", async ([outcome, variables]) => {
  const workerd = await startOlder(WITHOUT_CODES, variables);
  onTestFinished(workerd.close);
  const group = new ClusterController(workerd.url);
  const { client } = group;
  async function check(): Promise<readonly string[]> {
    await group.ready();
    await expect.poll(async () => (await client.overview()).failures_tolerated_now).toBe(1);
    const { failure } = await outcomeOf("status", "--check", "--url", workerd.url);
    expect(failure === undefined ? "passes" : "fails").toBe(outcome);
    // This is all that a router of the previous release sends, and all that its monitors read.
    const overview = await client.overview();
    const { findings, sees_all: _, ...older } = overview;
    expect(urgencies(withFindings(older))).toEqual(urgencies(overview));
    return findings.map(({ code }) => code);
  }

  expect(await check()).toEqual(outcome === "fails" ? ["unclassified"] : []);
  await client.tasks.submit("noop", { data: "fixes the rules", delay_ms: 3_600_000 });
  for (const name of REPLICAS) {
    await switchCode(workerd.url, client, name);
    await check();
  }
  expect(await check()).toEqual([...(outcome === "fails" ? ["setting-unknown"] : []), "not-finalized"]);
});
