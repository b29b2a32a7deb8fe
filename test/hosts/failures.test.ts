/**
 * Checks that all guarantees hold when the leader of three host processes is killed, frozen, partitioned or
 * loses its storage under a light, mixed load. `npm run trial -- host-failures` does the same under a heavier
 * load.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { eventually } from "../cluster/harness.ts";
import { type Host, type Hosts, startHosts } from "../support/hosts.ts";
import { linksMissing } from "../support/links.ts";
import { type Findings, startLoad } from "../support/load/load.ts";

/** Generous, because the machine may be busy and these tests don't measure recovery time. */
const TIMEOUT_MS = 30_000;

let cluster: Hosts;
beforeAll(async () => {
  cluster = await startHosts({
    variables: { BENCH: "on", LEASE_MS: "3000" },
    links: linksMissing() === undefined,
  });
});
afterAll(() => cluster.close());

async function survives(
  name: string,
  failure: (leader: Host) => Promise<void> | void,
  cure: (former: Host) => Promise<void> | void,
): Promise<void> {
  const leader = await cluster.victim();
  const { url } = cluster.group;
  const replicas = [...cluster.hosts.keys()];
  const routerOf = (replica: string) => cluster.hosts.get(replica)?.url ?? url;
  const load = await startLoad({ url, replicas, routerOf, name, writers: 2, readers: 1, pause_ms: 20 });
  let findings: Findings;
  try {
    // Each writer resends its tenth event through another host. Wait for those resends before injecting the
    // failure, or a writer could hang on a frozen host.
    await eventually("the load runs", async () => load.acknowledged.length > 25, TIMEOUT_MS);
    await failure(leader);
    const failedAt = performance.now();
    const goesOn = async () => load.acknowledged.some(({ sent_at }) => sent_at > failedAt);
    await eventually("writes go on", goesOn, TIMEOUT_MS);
  } finally {
    await cure(leader);
    await cluster.group.ready();
    findings = await load.stop();
  }
  const { broken, ...figures } = findings;
  expect(broken).toEqual([]);
  for (const [what, count] of Object.entries(figures))
    if (typeof count === "number") expect(count, what).toBeGreaterThan(0);
}

/** Counts how often a follower has detected the leader's exit without waiting for a timeout. */
function noticed(): number {
  return cluster.logs.filter((line) => line.includes("raft: leader is gone")).length;
}

test("followers immediately detect a killed leader, which rejoins after a restart", async () => {
  const before = noticed();
  await survives(
    "kill",
    (leader) => leader.kill(),
    (former) => former.start(),
  );
  expect(noticed()).toBeGreaterThan(before);
});

test("the cluster survives a frozen leader whose connections stay open", async () => {
  const before = noticed();
  await survives(
    "freeze",
    (leader) => leader.freeze(),
    (former) => former.thaw(),
  );
  expect(noticed()).toBe(before);
});

test("the cluster survives a leader that is partitioned from its peers but not from clients", async ({
  skip,
}) => {
  const missing = linksMissing();
  if (missing !== undefined) skip(missing);
  await survives(
    "cut",
    ({ settings }) => cluster.links?.cut(settings.replica),
    ({ settings }) => cluster.links?.restore(settings.replica),
  );
});

test("a leader that loses its storage can be replaced under the same name", () =>
  survives(
    "lose",
    async (leader) => {
      await leader.kill();
      await leader.loseStorage();
      await leader.start();
    },
    async ({ settings: { replica } }) => {
      const { client } = cluster.group;
      await eventually(
        "the loss is noticed",
        async () => String((await client.health(replica)).reason).startsWith("storage lost"),
        TIMEOUT_MS,
      );
      await client.cluster.add({ node_id: replica });
      await client.cluster.promote(replica);
    },
  ));
