/**
 * Tests writes that race with a loss of quorum. We send enough of them that some are acknowledged, some are
 * rejected and some have an unknown outcome.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import {
  type Cluster,
  event,
  eventually,
  leaderOf,
  ready,
  startCluster,
  waitUntilApplied,
} from "./harness.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster();
  await ready(cluster);
});
afterAll(() => cluster.stop());

test("when quorum is lost, acknowledged writes survive, rejected ones never appear, and the rest return 504", async (context) => {
  const leader = await leaderOf(cluster);
  const others = cluster.names.filter((name) => name !== leader);
  const writes: Promise<{ kind: string; status: number }>[] = [];
  let acknowledged = 0;
  let answered = 0;
  const write = async (kind: string) => {
    const { status } = await cluster.post("/events", event(kind, {}));
    answered += 1;
    if (status === 200) acknowledged += 1;
    return { kind, status };
  };
  let over = false;
  const load = (async () => {
    while (!over) {
      writes.push(write(`Racing${writes.length}`));
      // Slow down as writes pile up. At a fixed rate, they could overload a slow machine permanently.
      await new Promise((resolve) => setTimeout(resolve, 5 + (writes.length - answered) / 2));
    }
  })();
  // If the test fails early, its writes must end before the cluster stops.
  context.onTestFinished(async () => {
    over = true;
    await Promise.allSettled(writes);
  });
  await eventually("writes are acknowledged", async () => acknowledged > 10);
  await Promise.all(others.map((name) => cluster.fault(name, "stop")));
  await eventually("the cluster is not ready", async () => (await cluster.fetch("/readyz")).status === 503);
  // A failing /readyz isn't enough, because it also fails when the leader is merely slow and still appends
  // writes.
  await eventually("the leader has stepped down", async () => {
    const { status, body, text } = await cluster.json(`/replicas/${leader}/status`);
    if (status !== 200) throw new Error(text);
    return body.is_leader === false;
  });
  const refused = write("SentWithoutQuorum");
  over = true;
  await load;
  const responses = await Promise.all([...writes, refused]);
  expect(responses.filter(({ status }) => ![200, 503, 504].includes(status))).toEqual([]);

  for (const name of others) await cluster.fault(name, "start");
  await ready(cluster);
  await waitUntilApplied(cluster);
  const { body } = await cluster.json<{ events: { Critical: object }[] }>("/events");
  const kinds = body.events.map(({ Critical }) => Object.keys(Critical)[0] ?? "");
  expect(new Set(kinds).size).toBe(kinds.length);
  const seen = new Set(kinds);
  for (const { kind, status } of responses) {
    if (status === 200) expect(seen, `${kind} was acknowledged`).toContain(kind);
    if (status === 503) expect(seen, `${kind} was refused`).not.toContain(kind);
  }
  expect((await refused).status).toBe(503);
});
