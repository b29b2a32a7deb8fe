/**
 * Tests that a replica's overview report has a bounded size, and that the replica cleanly declines report
 * types that only a newer router knows.
 */
import { afterEach, expect, test } from "vitest";
import type { ReplicaReport } from "../../src/protocol/rpc.ts";
import { Group } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

test("the overview lists at most 200 circuits, and reports how many it omitted", async () => {
  group = await Group.founded();
  for (const workerId of ["a", "b", "c"]) {
    const circuits = Array.from({ length: 100 }, (_, nth) => `${workerId}${nth}-${"x".repeat(120)}`);
    const worker = { worker_id: workerId, boot_id: "b", max_concurrent_tasks: 2, circuits, labels: {} };
    await group.apply({ type: "register-worker", worker });
  }
  const observe = <Reply>(what: string) =>
    group.time.outcome(group.call<Reply>(group.leader, "/observe", { what }));
  const { result } = await observe<{ result: ReplicaReport }>("overview");
  const { circuits = {}, circuits_omitted } = result.cluster;
  expect([Object.keys(circuits).length, circuits_omitted]).toEqual([200, 100]);
  expect(JSON.stringify(result).length).toBeLessThan(50_000);

  expect(await observe("something newer")).toMatchObject({ type: "unavailable", code: "version-unknown" });
});
