/**
 * Tests that the newest state machine version takes effect only when an operator finalizes the upgrade,
 * unless the cluster was bootstrapped with it. `test/upgrade` runs actual older releases.
 */
import { afterEach, expect, test } from "vitest";
import type { ChangeResponse } from "../../src/replica/membership/leadership-transfer.ts";
import { AUTOMATIC_RULES, RULES_VERSION } from "../../src/state-machine/rules.ts";
import { RELEASES } from "../release/releases.ts";
import { EVENT, Group, NAMES } from "./harness.ts";

let group: Group;
afterEach(() => group?.release());

const ask = <Reply>(path: string, body: object) =>
  group.time.outcome(group.call<Reply>(group.leader, path, body));
const write = (v: number) => ask("/propose", { command: { ...EVENT, v, id: crypto.randomUUID() } });
const finalize = () => ask<ChangeResponse>("/membership", { change: "finalize" });
const inForce = async () =>
  (await ask<{ result: { versions: { rules: number } } }>("/observe", { what: "status" })).result.versions
    .rules;
const warnings = async () =>
  (await ask<{ result: { warnings: string[] } }>("/observe", { what: "cluster" })).result.warnings.join();

async function restart(name: string): Promise<void> {
  await group.fault(name, "reset");
  await group.time.pass(1_500);
}

/**
 * Simulates an upgraded cluster by editing its bootstrap record to specify an older state machine version.
 */
async function upgradedFrom(rules: number): Promise<void> {
  group = await Group.founded({ variables: { SLEEP_AFTER_MS: "0" } });
  for (const name of NAMES) {
    const query = `UPDATE state SET body = json_set(body, '$.rules', ${rules}) WHERE key = 'founding'`;
    group.platform.instance(name).disk.exec(query, []);
    await restart(name);
  }
  await group.time.pass(1_500);
}

test("AUTOMATIC_RULES is the last released state machine version before the current one", () => {
  expect(AUTOMATIC_RULES).toBe(RELEASES.findLast(({ rules }) => rules < RULES_VERSION)?.rules);
});

test("a new cluster uses the newest state machine version, and has nothing to finalize", async () => {
  group = await Group.founded();
  expect(await warnings()).toBe("");
  await write(1);
  expect(await inForce()).toBe(RULES_VERSION);
  expect(await finalize()).toEqual({ type: "finalized", rules: RULES_VERSION });
});

test.each([5, AUTOMATIC_RULES])(
  "a cluster bootstrapped with version %i uses the newest version only after finalizing",
  async (rules) => {
    await upgradedFrom(rules);
    expect(await write(1)).toMatchObject({ type: "applied" });
    expect(await write(RULES_VERSION)).toMatchObject({
      code: "upgrade-pending",
      detail: expect.stringContaining("troika cluster finalize"),
    });
    expect(await inForce()).toBe(AUTOMATIC_RULES);
    expect(await warnings()).toContain("troika cluster finalize");

    expect(await finalize()).toEqual({ type: "finalized", rules: RULES_VERSION });
    expect(await finalize()).toEqual({ type: "finalized", rules: RULES_VERSION });
    expect(await inForce()).toBe(RULES_VERSION);
    for (const name of NAMES) await restart(name);
    expect(await write(RULES_VERSION)).toMatchObject({ type: "applied" });
    expect(await warnings()).toBe("");
  },
);

test("an unreachable replica blocks finalizing, even if it supported the new version earlier", async () => {
  await upgradedFrom(AUTOMATIC_RULES);
  const [away] = group.followers;
  group.platform.fate = ({ from, to }) => (from.name === away || to === away ? "lost" : "arrives");
  expect(await finalize()).toMatchObject({
    code: "replica-unreachable",
    detail: expect.stringMatching(new RegExp(`^${away} .* start it, or replace`)),
  });
  await write(1);
  expect(await inForce()).toBe(AUTOMATIC_RULES);
});

test("a replica that has lost its storage blocks finalizing", async () => {
  await upgradedFrom(AUTOMATIC_RULES);
  const [lost] = group.followers;
  group.platform.instance(lost).disk.exec("DELETE FROM state", []);
  group.platform.instance(lost).disk.exec("DELETE FROM log", []);
  await restart(lost);
  expect(await finalize()).toMatchObject({ detail: expect.stringContaining(`${lost} has lost its storage`) });
  expect(await inForce()).toBeLessThan(RULES_VERSION);
});
