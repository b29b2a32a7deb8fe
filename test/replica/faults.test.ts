/**
 * Tests the `degrade` fault, which delays and drops messages between a replica and its peers, in both
 * directions, until it is healed.
 */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { FaultState } from "../../src/replica/storage/store.ts";
import { EVENT, Group } from "./harness.ts";

const LATENCY_MS = 1;
/**
 * The injected delay. It is far shorter than the leader stickiness period, so it doesn't trigger an election.
 */
const DELAY_MS = 40;

let group: Group;
beforeEach(async () => {
  group = await Group.founded();
});
afterEach(() => group.release());

/** Performs a write, and returns its latency in milliseconds. */
async function write(): Promise<number> {
  const { time } = group;
  const from = time.now;
  await group.apply(EVENT);
  return time.now - from;
}

async function stateOf(name: string): Promise<FaultState> {
  return (await group.fault(name, "start")).result as FaultState;
}

describe("a degraded replica", () => {
  test("delays messages to and from its peers, but not responses to clients", async () => {
    const [one, other] = group.followers;
    await group.fault(other, "stop");
    const quick = await write();
    await group.fault(one, "degrade", { delay_ms: DELAY_MS });
    // The degraded replica is needed for quorum, so a write incurs the delay in both directions.
    expect(await write()).toBeGreaterThanOrEqual(2 * DELAY_MS);
    expect(await write()).toBeLessThan(quick + 2 * DELAY_MS + 20);
    const from = group.time.now;
    await group.time.outcome(group.call(one, "/observe", { what: "status" }));
    expect(group.time.now - from).toBeLessThan(10 * LATENCY_MS);
    await group.fault(one, "heal");
    expect(await write()).toBeLessThanOrEqual(quick + LATENCY_MS);
  });

  test("does not delay writes or cause an election while the other replicas form a quorum", async () => {
    const [one] = group.followers;
    const { term } = group.seen;
    const quick = await write();
    await group.fault(one, "degrade", { delay_ms: DELAY_MS, drop_rate: 0.2 });
    for (let count = 0; count < 100; count++) expect(await write()).toBeLessThan(quick + DELAY_MS);
    await group.time.pass(2_000);
    expect(group.seen.term).toBe(term);
    await group.fault(one, "heal");
    const { applied_index } = (await group.apply(EVENT).then(() => group.time.outcome(group.read(one)))) as {
      applied_index: number;
    };
    expect(applied_index).toBeGreaterThan(100);
  });

  test("is replaced as leader if it drops all messages, and catches up once it is healed", async () => {
    const { leader, time } = group;
    const { term } = group.seen;
    await group.fault(leader, "degrade", { drop_rate: 1 });
    await time.until("another leader", 5_000, () => group.seen.term > term && group.seen.commit > 0);
    expect(group.leader).not.toBe(leader);
    await group.apply(EVENT);
    await group.fault(leader, "heal");
    const { index } = await group.apply(EVENT);
    await time.pass(1_000);
    const { result } = await time.outcome(
      group.call<{ result: { applied_index: number } }>(leader, "/observe", { what: "status" }),
    );
    expect(result.applied_index).toBeGreaterThanOrEqual(index);
  });

  test("stays degraded after a restart, and a new degrade fault replaces all earlier settings", async () => {
    const [one] = group.followers;
    await group.fault(one, "degrade", { delay_ms: DELAY_MS, drop_rate: 0.5 });
    group.platform.instance(one).destroy();
    expect(await stateOf(one)).toMatchObject({ delay_ms: DELAY_MS, drop_rate: 0.5 });
    await group.fault(one, "degrade", { delay_ms: 7 });
    expect(await stateOf(one)).toMatchObject({ delay_ms: 7, drop_rate: 0 });
    await group.fault(one, "heal");
    group.platform.instance(one).destroy();
    expect(await stateOf(one)).toMatchObject({ delay_ms: 0, drop_rate: 0, isolated: false });
  });
});
