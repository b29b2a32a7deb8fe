/**
 * Makes random membership changes and leadership transfers while replicas crash and messages are dropped.
 * Afterward, the configuration must be stable, all replicas must be healthy and have the same state, and no
 * acknowledged write may be missing.
 */
import { afterEach, expect, test } from "vitest";
import type { Change } from "../../src/protocol/rpc.ts";
import type { ChangeResponse } from "../../src/replica/membership/leadership-transfer.ts";
import { EVENT, Group } from "./harness.ts";

const SHORT_LOG = { CHECKPOINT_ENTRIES: "40", LOG_TAIL_ENTRIES: "10", MAX_BATCH_ENTRIES: "4" };
const POOL = ["coordinator-1", "coordinator-2", "coordinator-3", "coordinator-4", "coordinator-5"] as const;
const CHANGES = 10;
/** Calls need a timeout, because a replica that is destroyed during a call never responds. */
const TIMEOUT_MS = 2_500;
const ATTEMPTS_MAX = 40;
const ANSWERED: ReadonlySet<ChangeResponse["type"]> = new Set(["changed", "transferred", "change-refused"]);

let group: Group;
afterEach(() => group.release());

function randomOf(): string {
  return POOL[group.random.between(0, POOL.length - 1)] ?? POOL[0];
}

function randomChange(): Change {
  const nodeId = randomOf();
  switch (group.random.between(0, 3)) {
    case 0:
      return { change: "add", node_id: nodeId };
    case 1:
      return { change: "promote", node_id: nodeId };
    case 2:
      return { change: "remove", node_id: nodeId };
    default:
      return { change: "transfer", to: nodeId };
  }
}

/** Retries a membership change until a leader accepts or rejects it. */
async function make(change: Change): Promise<ChangeResponse> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const timeout = new Promise<undefined>((resolve) => setTimeout(() => resolve(undefined), TIMEOUT_MS));
    const asked = async () => group.call<ChangeResponse>(group.leader, "/membership", change);
    const response = await Promise.race([asked().catch(() => undefined), timeout]);
    if (response !== undefined && ANSWERED.has(response.type)) return response;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error(`${JSON.stringify(change)} was never answered`);
}

async function observe<Result>(name: string, what: "cluster" | "health"): Promise<Result> {
  const looked = group.call<{ result: Result }>(name, "/observe", { what });
  return (await group.time.outcome(looked)).result;
}

async function eventsAt(name: string): Promise<string> {
  const body = JSON.stringify({ consistency: "stale" });
  const read = group.platform.fetch(name, "/events", body).then((response) => response.text());
  return group.time.outcome(read);
}

for (const seed of [1, 10]) {
  test(`a group recovers from random membership changes during failures (seed ${seed})`, async () => {
    group = await Group.founded({ seed, variables: SHORT_LOG });
    const { random, platform, time } = group;
    const acknowledged = new Set<number>();
    const stop = group.load(1, (response) => {
      if (response.type !== "applied" || response.outcome.type !== "event-appended") return;
      expect(acknowledged.has(response.outcome.seq)).toBe(false);
      acknowledged.add(response.outcome.seq);
    });
    platform.fate = ({ path }) => (path.startsWith("/peer") && random.next() < 0.03 ? "lost" : "arrives");
    let changed = 0;
    for (let count = 0; count < CHANGES; count++) {
      const made = make(randomChange());
      for (let strike = 0; strike < 3; strike++) {
        await time.pass(random.between(1, 300));
        if (random.next() < 0.4) platform.instance(randomOf()).destroy();
      }
      const { type } = await time.outcome(made, 300_000);
      if (type !== "change-refused") changed++;
    }
    expect(changed).toBeGreaterThan(1);
    platform.fate = () => "arrives";
    await time.pass(5_000);
    stop();
    await time.pass(1_000);
    await group.apply(EVENT);
    await time.pass(1_000);
    const view = await observe<{ configuration: string; members: { node_id: string }[] }>(
      group.leader,
      "cluster",
    );
    expect(view.configuration).toBe("stable");
    const logs = new Set<string>();
    for (const { node_id } of view.members) {
      expect(await observe(node_id, "health")).toMatchObject({ status: "healthy" });
      logs.add(await eventsAt(node_id));
    }
    const [log = "", ...others] = logs;
    expect(others).toEqual([]);
    const { count } = JSON.parse(log) as { count: number };
    expect(Math.max(...acknowledged)).toBeLessThanOrEqual(count);
    expect(acknowledged.size).toBeGreaterThan(100);
  }, 60_000);
}
