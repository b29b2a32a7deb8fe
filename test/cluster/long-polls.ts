/**
 * Checks that a long poll returns early, by comparing the order of two responses instead of measuring real
 * time.
 */
import { expect } from "vitest";
import type { Cluster } from "./harness.ts";

/**
 * Starts a 20-second poll for an event that never arrives, then calls `ask` and expects it to finish first.
 */
export async function expectEarlyResponse<Reply>(
  cluster: Pick<Cluster, "json">,
  ask: () => Promise<Reply>,
): Promise<Reply> {
  const answered = new AbortController();
  const poll = cluster.json("/events?after=999999999&consistency=stale&wait=20", { signal: answered.signal });
  // Make a round trip, so that the poll reaches the cluster first.
  await cluster.json("/events?limit=1");
  const asked = ask();
  try {
    expect(await Promise.race([asked.then(() => "the request"), poll.then(() => "the poll")])).toBe(
      "the request",
    );
    return await asked;
  } finally {
    answered.abort();
  }
}
