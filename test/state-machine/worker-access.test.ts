/** Tests circuit name patterns, and which tokens may act on behalf of a worker. */
import { expect, test } from "vitest";
import { mayUseCircuit } from "../../src/state-machine/owners.ts";
import type { WorkerRecord } from "../../src/state-machine/records.ts";
import { workerRefusal } from "../../src/state-machine/worker-access.ts";

test.each([
  ["range", ["range"], ["range-1", "arange", "Range"]],
  ["range-*", ["range-", "range-v1.2"], ["range", "my-range-1"]],
  ["*-v2", ["a-v2", "a-v2-v2"], ["a-v21"]],
  ["a*a", ["aa", "aba"], ["a"]],
  ["a*b*b", ["abb", "a-b-b"], ["ab", "abba"]],
  ["v1.0", ["v1.0"], ["v1-0"]],
])("the pattern %s matches %j and not %j", (pattern, matching, others) => {
  expect([...matching, ...others].filter((name) => mayUseCircuit(name, { circuits: [pattern] }))).toEqual(
    matching,
  );
});

test("a token may act for an ownerless worker if it covers that worker's circuits, and an operator may act for any worker", () => {
  const ownerless = { worker_id: "w", circuits: ["merkle"] } as unknown as WorkerRecord;
  const owned = { ...ownerless, owner: "gpu" };
  expect(workerRefusal(ownerless, { owner: "rig" })).toBeUndefined();
  expect(workerRefusal(ownerless, { owner: "rig", circuits: ["range"] })?.code).toBe("worker-unknown");
  expect(workerRefusal(owned, { owner: "rig" })?.code).toBe("not-owner");
  expect(workerRefusal(owned, { owner: "root", operator: true })).toBeUndefined();
  expect(workerRefusal(owned, undefined)).toBeUndefined();
});
