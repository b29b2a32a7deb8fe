/** Tests elections on Cloudflare over slow networks, in virtual time. */
import { afterEach, expect, test } from "vitest";
import { Group } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

const isolate = (name: string) => {
  group.platform.fate = ({ from, to }) => (from.name === name || to === name ? "kept" : "arrives");
};

test.each([
  ["balanced", 900],
  ["balanced", 1_200],
  ["balanced", 3_000],
  ["cloudflare", 1_200],
  ["cloudflare", 2_400],
  ["geo", 3_400],
])("a failed leader is replaced (%s profile, %s ms round trips)", async (PROFILE, roundTripMs) => {
  group = await Group.founded({ variables: { PROFILE, SLEEP_AFTER_MS: "0" } });
  const { time, seen, platform } = group;
  const [old, began, { commit }] = [group.leader, time.now, seen];
  platform.latency = () => roundTripMs / 2;
  isolate(old);
  await time.until("a leader that commits", 60_000, () => seen.leader !== old && seen.commit > commit);
  expect(time.now - began).toBeLessThan(45_000);
});

test("a cluster elects a leader soon after a long network outage ends", async () => {
  const took: number[] = [];
  for (let seed = 1; seed <= 6; seed++) {
    group = await Group.founded({ seed, variables: { SLEEP_AFTER_MS: "0" } });
    const { time, seen, platform } = group;
    platform.fate = () => "kept";
    await time.pass(20_000 + 1_700 * seed);
    const [began, { commit }] = [time.now, seen];
    platform.fate = () => "arrives";
    await time.until("a leader that commits", 60_000, () => seen.commit > commit);
    took.push(time.now - began);
    if (seed < 6) group.release();
  }
  expect(Math.max(...took)).toBeLessThan(2_500);
});
