/** Tests what an operator is told about a full store for operations, and about deleting them. */
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { verdictOf } from "../../src/dashboard/model/verdict.ts";
import { startClusterForTest } from "../cluster/harness.ts";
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
