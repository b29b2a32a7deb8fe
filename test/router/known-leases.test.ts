/** Tests the router's cache of the leases that it has returned to workers. */
import { expect, test } from "vitest";
import { KnownLeases } from "../../src/router/cluster-client/known-leases.ts";
import type { LeaseGrant } from "../../src/state-machine/outcomes.ts";

function grantOf(leaseId: string): LeaseGrant {
  return {
    ...{
      lease_id: leaseId,
      task_id: `task of ${leaseId}`,
      attempt: 1,
      circuit: "merkle",
      input: { leaves: ["0x1"] },
    },
    ...{ blinding: "0x2", public_inputs: ["1", "2"], granted_at: 5 },
  };
}

test("take() removes a lease from the cache and returns only its public fields", () => {
  const leases = new KnownLeases(1_000);
  leases.granted("worker", grantOf("a"));
  expect(leases.take("b")).toBeUndefined();
  expect(leases.take("a")).toEqual({
    ...{ task_id: "task of a", circuit: "merkle", public_inputs: ["1", "2"], worker_id: "worker" },
  });
  expect(leases.take("a")).toBeUndefined();
});

test("evicts the oldest leases first", () => {
  const leases = new KnownLeases(2_000_000);
  for (const id of ["a", "b", "c", "d"])
    leases.granted("worker", { ...grantOf(id), public_inputs: Array(4_096).fill("7".repeat(77)) });
  expect(["a", "b", "c", "d"].filter((id) => leases.take(id) !== undefined)).toEqual(["b", "c", "d"]);
});
