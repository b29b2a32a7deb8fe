/**
 * Expensive requests must not trigger an election, even though the router shares its thread with the replicas
 * in this test.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { allHealthy, type Cluster, postUntilAcknowledged, ready, startCluster } from "../cluster/harness.ts";
import { LONG_LEASES, submitTask, TestProver } from "../cluster/provers.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: LONG_LEASES });
  await ready(cluster);
  await allHealthy(cluster);
});
afterAll(() => cluster.stop());

async function term(): Promise<unknown> {
  return (await cluster.json("/status")).body.current_term;
}

let content = 0;
function leaves(count: number): readonly string[] {
  return Array.from({ length: count }, () => (++content).toString(16).padStart(64, "0"));
}

describe("concurrent submissions with 1,000 leaves each", () => {
  it("are all accepted without an election", async () => {
    const before = await term();
    // Retry, because on a busy machine the router rejects submissions that it can't compute before their
    // deadline.
    const replies = await Promise.all(
      Array.from({ length: 6 }, (_, nth) =>
        postUntilAcknowledged(cluster, "/api/v1/tasks/merkle", { leaves: leaves(1_000) }, `large-${nth}`),
      ),
    );
    expect(replies.map(({ status }) => status)).toEqual(replies.map(() => "pending"));
    expect(await term()).toBe(before);
  });
});

describe("an invalid proof of almost 5 MiB", () => {
  it("is rejected as malformed without triggering an election", async () => {
    const worker = new TestProver(cluster, "w", 2);
    await worker.register();
    await submitTask(cluster, { max_attempts: 1 });
    const junkOf = (length: number, prefix: string) =>
      Object.fromEntries(Array.from({ length }, (_, at) => [`${prefix}${at}`, 0]));
    const leases = await worker.take(2);
    const before = await term();
    for (const { lease_id } of leases) {
      const outcomeOf = async (proof: object) => {
        const { status, body } = await worker.complete(lease_id, { proof, public_inputs: [] });
        return [status, body.code];
      };
      // The first proof has more values than a body may, and the second has almost as many as it may.
      expect(await outcomeOf(junkOf(350_000, "k"))).toEqual([413, "too-large"]);
      expect(await outcomeOf(junkOf(250_000, "long-key-"))).toEqual([422, "proof-invalid"]);
    }
    expect(await term()).toBe(before);
  });
});
