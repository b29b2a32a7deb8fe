/** Tests that a stream never delivers an event that the cluster could still lose if the leader crashed. */
import { afterEach, expect, test } from "vitest";
import { serverSentEvents } from "../../src/client/server-sent-events.ts";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { EVENT, Group } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

async function openStream(name: string): Promise<readonly string[]> {
  const asked = { consistency: "linearizable", follow: true };
  const response = await group.time.outcome(group.platform.fetch(name, "/events", JSON.stringify(asked)));
  if (response.body === null) throw new Error(`${name} answered ${response.status} without a body`);
  const shown: string[] = [];
  const reading = serverSentEvents(response.body);
  const read = async (): Promise<void> => {
    for await (const { id, data } of reading) if (id !== undefined && data !== undefined) shown.push(data);
  };
  // The stream fails when its Durable Object is reset, which is expected.
  read().catch(() => undefined);
  return shown;
}

async function eventsAt(name: string): Promise<readonly unknown[]> {
  const body = JSON.stringify({ consistency: "linearizable" });
  const response = await group.time.outcome(group.platform.fetch(name, "/events", body));
  return ((await response.json()) as { readonly events: readonly unknown[] }).events;
}

test("a stream does not deliver an event that only one follower has stored", async () => {
  group = await Group.founded();
  const { leader, platform, time } = group;
  const [holder, other] = group.followers;
  const shown = await openStream(leader);
  await group.apply({ ...EVENT, body: '"kept"' });
  await time.until("the stream shows what is safe", 1_000, () => shown.length === 1);

  // The event reaches one follower; the leader's own disk is slow.
  platform.flushLate_ms = ({ name }) => (name === leader ? 200 : 0);
  platform.fate = (call) => (call.from.name === leader && call.to === other ? "lost" : "arrives");
  const responses: ProposeResponse[] = [];
  void group.propose({ ...EVENT, body: '"lost"' }).then(
    (response) => responses.push(response),
    () => undefined,
  );
  await time.pass(100);
  expect(shown).toEqual(['"kept"']);
  // The leader's object is reset, and the follower that has the event is cut off.
  platform.instance(leader).destroy();
  platform.instance(leader).disk.lose();
  platform.flushLate_ms = () => 0;
  platform.fate = (call) => (call.from.name === holder || call.to === holder ? "lost" : "arrives");
  const { term } = group.seen;
  await time.until("the two others go on", 10_000, () => group.seen.term > term && group.seen.commit > 0);
  await group.apply({ ...EVENT, body: '"next"' });

  expect(responses).toEqual([]);
  expect(await eventsAt(group.leader)).toEqual(["kept", "next"]);
  expect(shown).toEqual(['"kept"']);
});
