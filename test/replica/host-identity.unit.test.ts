/**
 * Tests how a host determines its identity and its peers' addresses, with message orderings that are hard to
 * reproduce with real processes.
 */
import { expect, test } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { idOf } from "../../src/protocol/replica-id.ts";
import { Identity } from "../../src/replica/membership/identity.ts";
import { JoinedMarker } from "../../src/replica/membership/joined-marker.ts";
import { MovedMembers } from "../../src/replica/membership/moved-members.ts";
import type { Store } from "../../src/replica/storage/store.ts";

function markedHost(name: string, hosts: readonly string[] = [name]): Identity {
  const addresses = new Map(hosts.map((host) => [host, `https://${host}.example`]));
  return new Identity({
    name,
    configuration: { ...parseConfiguration({ CLUSTER_ID: "restored", REPLICAS: "1" }), addresses },
    store: { state() {}, setState() {} } as unknown as Store,
    jurisdiction: undefined,
    claim: async () => undefined,
    marker: new JoinedMarker({ fetch: async () => new Response() }, "restored", () => {}),
    transport: { ask: () => Promise.reject(new Error("no other host is known")) },
    now: () => 0,
    silenced: () => false,
    joined() {},
    log() {},
  });
}

test.each([
  ["storage-lost", ["coordinator-3"]],
  ["not-founded", ["coordinator-1", "coordinator-3"]],
])(
  "after losing its database, coordinator-3 reports %s if the configured hosts are %j",
  async (code, hosts) => {
    const identity = markedHost("coordinator-3", hosts);
    await identity.discoverPeers();
    expect(identity.declined.code).toBe(code);
  },
);

test("a host that lost its storage ignores a bootstrap record with a different cluster ID", async () => {
  const name = "coordinator-1";
  const identity = markedHost(name);
  await identity.discoverPeers();
  const members = [{ name, incarnation: "old" }];
  identity.receiveFounding({ v: 2, cluster_id: "troika", founding_id: "f", members, known_as: "old" });
  expect(identity.founding).toBeUndefined();
  expect(identity.declined.code).toBe("storage-lost");
});

test("a peer's configured address is used only if its recorded address stops working", async () => {
  const introduction = { v: 2, name: "coordinator-2", incarnation: "b" };
  const member = idOf(introduction);
  const [configured, recorded] = ["https://old.example", "https://new.example"];
  const working = new Set([configured, recorded]);
  const proposed: string[] = [];
  const moved = new MovedMembers({
    id: idOf({ name: "coordinator-1", incarnation: "a" }),
    configured: new Map([[introduction.name, configured]]),
    recorded: () => recorded,
    introductionAt: async (_member, address) => (working.has(address) ? introduction : undefined),
    record: async (_member, address) => proposed.push(address),
    log() {},
  });
  await moved.search([member]);
  expect([moved.addressOf(member), proposed]).toEqual([undefined, []]);
  working.delete(recorded);
  await moved.search([member]);
  expect([moved.addressOf(member), proposed]).toEqual([configured, [configured]]);
});
