/**
 * Tests a replica that responds to heartbeats but stores no entries. The cluster view and the replica's own
 * health must both reveal the problem.
 */
import { afterEach, expect, test } from "vitest";
import { EVENT, Group } from "./harness.ts";

const DETECTION_MS = 2_000;

interface View {
  readonly failures_tolerated_now: number;
  readonly members: readonly { readonly node_id: string; readonly reachable: boolean }[];
  readonly warnings: readonly string[];
}

let group: Group;
afterEach(() => group.release());

async function view(): Promise<View> {
  const looked = group.call<{ result: View }>(group.leader, "/observe", { what: "cluster" });
  return (await group.time.outcome(looked)).result;
}

async function healthOf(name: string): Promise<string> {
  const looked = group.call<{ result: { status: string } }>(name, "/observe", { what: "health" });
  return (await group.time.outcome(looked)).result.status;
}

async function writeFor(ms: number): Promise<void> {
  for (const until = group.time.now + ms; group.time.now < until; await group.time.pass(100)) {
    await group.apply(EVENT);
  }
}

test("a follower that responds to heartbeats but stores no entries is reported as unhealthy", async () => {
  group = await Group.founded({ variables: { PARTITION_DETECTION_MS: String(DETECTION_MS) } });
  const [standing] = group.followers;
  await writeFor(2 * DETECTION_MS);
  expect(await view()).toMatchObject({ failures_tolerated_now: 1, warnings: [] });

  group.platform.fate = ({ to, messages }) =>
    to === standing && messages.some(({ type }) => type === "append-request") ? "lost" : "arrives";
  await writeFor(DETECTION_MS + 500);
  const stalled = await view();
  expect(stalled.members.find(({ node_id }) => node_id === standing)).toMatchObject({ reachable: true });
  expect(stalled.warnings).toEqual([
    expect.stringMatching(`^${standing} is responding, but has stored nothing`),
  ]);
  expect(stalled.failures_tolerated_now).toBe(0);
  expect(await healthOf(standing)).toBe("unhealthy");
  expect(await healthOf(group.leader)).toBe("healthy");

  group.platform.fate = () => "arrives";
  await writeFor(1_000);
  expect(await view()).toMatchObject({ failures_tolerated_now: 1, warnings: [] });
  expect(await healthOf(standing)).toBe("healthy");
});

test("a previously stalled follower is healthy once it becomes the leader", async () => {
  group = await Group.founded({ variables: { PARTITION_DETECTION_MS: String(DETECTION_MS) } });
  const [standing] = group.followers;
  group.platform.fate = ({ to, messages }) =>
    to === standing && messages.some(({ type }) => type === "append-request") ? "lost" : "arrives";
  await writeFor(DETECTION_MS + 500);
  expect(await healthOf(standing)).toBe("unhealthy");
  group.platform.fate = () => "arrives";
  const change = { change: "transfer", to: standing };
  const made = await group.time.outcome(group.call<{ type: string }>(group.leader, "/membership", change));
  expect([made.type, group.leader]).toEqual(["transferred", standing]);
  await group.apply(EVENT);
  expect(await healthOf(standing)).toBe("healthy");
});

test("up-to-date followers cause no warning, even after a long time without writes", async () => {
  const variables = { PARTITION_DETECTION_MS: String(DETECTION_MS), SLEEP_AFTER_MS: "0" };
  group = await Group.founded({ variables });
  await group.time.pass(10 * DETECTION_MS);
  await group.apply(EVENT);
  expect(await view()).toMatchObject({ failures_tolerated_now: 1, warnings: [] });
});
