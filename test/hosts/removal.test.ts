/** An operator's mistake on three real hosts: one is dead, the group is idle, and the command names a living replica. */
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { startHosts } from "../support/hosts.ts";

const EVENT = { Critical: { Noted: {} } };

test("an idle group with a dead host refuses to remove a living replica, and removes the dead one", async (context) => {
  const { hosts, group, close } = await startHosts({ variables: { SLEEP_AFTER_MS: "500" } });
  context.onTestFinished(close);
  const client = createClient({ urls: Array.from(hosts.values(), ({ url }) => url) });
  await client.events.append(EVENT);
  await eventually("the group is idle", async () => (await client.overview()).asleep);
  const leader = await group.leader();
  const [dead = "", living = ""] = [...hosts.keys()].filter((name) => name !== leader);
  await hosts.get(dead)?.kill();

  await expect(client.cluster.remove(living)).rejects.toMatchObject({ code: "removal-unsafe" });
  await client.events.append(EVENT);
  await client.cluster.remove(dead);
  await client.events.append(EVENT);
  expect((await client.cluster.get()).voters).toBe(2);
});
