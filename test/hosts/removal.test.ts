/**
 * Tests an operator's mistake on three real hosts: removing a healthy replica while another host is down and
 * the cluster is idle.
 */
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { startHosts } from "../support/hosts.ts";

const EVENT = { Critical: { Noted: {} } };

test("an idle cluster with a dead host refuses to remove a healthy replica, but removes the dead one", async (context) => {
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
