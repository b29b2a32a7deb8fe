/** Shows that a request was not held for its whole wait, by the order of two answers and not by a bound on real time. */
import { expect } from "vitest";
import type { Cluster } from "./harness.ts";

/** Asks while an earlier poll of 20 s waits for an event that never comes. The answer must arrive before that poll ends. */
export async function beforeLongPoll<Answer>(
  cluster: Pick<Cluster, "json">,
  ask: () => Promise<Answer>,
): Promise<Answer> {
  const answered = new AbortController();
  const poll = cluster.json("/events?after=999999999&wait=20", { signal: answered.signal });
  // The poll has reached the cluster when a later request is answered.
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
