/** Tests replica removals that overlap with a leader change, in virtual time. */
import { afterEach, expect, test } from "vitest";
import type { ChangeResponse } from "../../src/replica/membership/leadership-transfer.ts";
import { EVENT, Group, submission } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

const isolate = (name: string) => {
  group.platform.fate = ({ from, to }) => (from.name === name || to === name ? "kept" : "arrives");
};
const waitAt = (name: string) => {
  const query = { type: "task", task_id: "task-1" };
  group.call(name, "/read", { query, consistency: "stale", wait_ms: 60_000 }).catch(() => {});
};

test("a removal finishes within the router's timeout, even if the leader changes while a client is long-polling", async () => {
  group = await Group.founded({ variables: { SLEEP_AFTER_MS: "0" } });
  const { time, platform } = group;
  await group.apply(submission(1));
  const leaving = group.leader;
  waitAt(leaving);
  await time.pass(100);
  const began = time.now;
  // While the new leader waits for the old leader to drain, partition it for two seconds, starting at 20 s.
  setTimeout(() => isolate(group.leader), 20_000);
  setTimeout(() => Object.assign(platform, { fate: () => "arrives" }), 22_000);
  let response: ChangeResponse | undefined;
  const asked = new Set<string>();
  // Like the router, call each new leader and pass it the remaining time.
  while (response?.type !== "changed" && time.now < began + 90_000) {
    const { leader } = group.seen;
    if (leader !== undefined && !asked.has(leader)) {
      asked.add(leader);
      const change = { change: "remove", node_id: leaving, wait_ms: Math.max(0, began + 35_000 - time.now) };
      void group.call<ChangeResponse>(leader, "/membership", change).then((given) => {
        if (response?.type !== "changed") response = given;
        asked.delete(leader);
      });
    }
    await time.pass(100);
  }
  expect(response?.type).toBe("changed");
  expect(time.now - began).toBeLessThan(40_000);
});

test("a delayed `retire` request does not stop a replica that has since been elected leader", async () => {
  group = await Group.founded({ variables: { SLEEP_AFTER_MS: "0" } });
  const { platform, time, leader } = group;
  const [leaving, other] = group.followers;
  let isRetiring = false;
  platform.fate = ({ from, to, path }) => {
    isRetiring ||= path === "/peer/member";
    return isRetiring && (from.name === leader || to === leader || from.name === other) ? "kept" : "arrives";
  };
  void group.call(leader, "/membership", { change: "remove", node_id: leaving });
  await time.pass(1_500);
  expect(group.leader).toBe(leaving);
  await group.apply(EVENT);
  const late = platform.kept.find(({ path, text }) => path === "/peer/member" && text.includes("retire"));
  if (late === undefined) throw new Error("no `retire` is on its way");
  await time.outcome(late.deliver());
  const began = time.now;
  while ((await time.outcome(group.propose(EVENT))).type !== "applied") await time.pass(250);
  expect(time.now - began).toBeLessThan(500);
});
