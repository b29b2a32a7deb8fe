/** Tests what an operator is told about a full store for operations, and about deleting them. */
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { verdictOf } from "../../src/dashboard/model/verdict.ts";
import { startClusterForTest } from "../cluster/harness.ts";
import { startOlder, switchCode } from "../upgrade/older-replicas.ts";
import { troika } from "./in-process.ts";

const PAYLOAD = "x".repeat(1_040_000);

test("cluster warns before the store is full, fails its check when it is, and recovers after a deletion", async (context) => {
  const { url } = await startClusterForTest(context, { variables: { REPLICAS: "1" } });
  const client = createClient({ url });
  const check = async () => (await troika("cluster", "--check", "--url", url)).output;
  let [written, last] = [0, 0];
  async function fillTo(count: number): Promise<void> {
    for (; written < count; written++)
      last = (await client.operations.put(`op-${written}`, { type: "large", payload: PAYLOAD })).log_index;
  }

  await fillTo(420);
  expect(await check()).toMatch(
    /^healthy\n.*^warning: the store for operations is 81% full.*operations delete/ms,
  );

  await expect(fillTo(600)).rejects.toMatchObject({ code: "operation-failed" });
  await expect(check()).rejects.toThrow(/degraded: the store for operations is full.*operations delete/);
  const overview = await client.overview();
  expect(overview.warnings).toContain(overview.operation_store_error);
  expect(verdictOf({ overview, at: Date.now() }, { failure: undefined, leaderless_ms: 0 }).headline).toBe(
    "New operations are rejected",
  );
  const deletion = ["operations", "delete", "--through", `${last}`, "--url", url];
  expect((await troika(...deletion, "--dry-run")).output).toMatch(/would delete at least \d+ operations/);

  await troika(...deletion);
  expect(await check()).not.toContain("operations");
}, 300_000);

test("delete says that it needs a finalized upgrade, in a dry run too", async ({ onTestFinished }) => {
  const { url, close } = await startOlder("0.13.0", {}, "0.14.0");
  onTestFinished(close);
  const client = createClient({ url });
  const { log_index } = await client.operations.put("kept", { type: "small", payload: 1 });
  for (const { node_id } of (await client.cluster.get()).members) await switchCode(url, client, node_id);
  for (const flags of [[], ["--dry-run"]])
    await expect(
      troika("operations", "delete", "--through", `${log_index}`, ...flags, "--url", url),
    ).rejects.toThrow(/finalize/);
  expect((await troika("operations", "--url", url)).output).toContain("kept");
});
