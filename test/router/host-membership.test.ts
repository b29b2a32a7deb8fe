/** test/tokens/host-tokens.system.test.ts plays out the same incidents on real hosts. */
import { afterEach, expect, test, vi } from "vitest";
import { hostFounding } from "../../src/protocol/host-founding.ts";
import { RemoteReplica } from "../../src/protocol/remote-replica.ts";
import type { ReplicaStub } from "../../src/protocol/rpc.ts";
import { HostMembership } from "../../src/router/cluster-client/host-membership.ts";
import { route } from "../../src/router/router.ts";
import { tokenEntryOf } from "../support/tokens.ts";

const [OWN, PEER] = ["coordinator-1", "coordinator-2"];
const removed = { type: "unavailable", code: "removed", detail: "it was removed" };
const ownReplica = { ask: async () => JSON.stringify(removed) } as unknown as ReplicaStub;
const membership = new HostMembership(OWN, () => ownReplica);

afterEach(() => void Object.assign(hostFounding, { id: undefined, incarnation: undefined }));

function peerListing(incarnation: string): RemoteReplica {
  const result = { members: [{ node_id: OWN, incarnation }] };
  const network = { fetch: async () => Response.json({ type: "answer", result }) };
  return new RemoteReplica(
    { network, hosts: { own: OWN, keyOf: () => "key" } },
    PEER,
    "https://peer.invalid",
  );
}

test("a host may not call a peer that lists another machine under its name", async () => {
  Object.assign(hostFounding, { id: "cluster", incarnation: "own" });
  expect(await membership.refusalAt(PEER, peerListing("successor"))).toMatchObject({ code: "removed" });
  expect(await membership.refusalAt(PEER, peerListing("own"))).toBeUndefined();
});

test.for(["/api/v1/session", "/readyz"])("a host outside the cluster rejects %s", async (path) => {
  const transport = vi.fn(() => expect.unreachable("the router called a replica"));
  const request = new Request(`https://troika.example${path}`, { headers: { authorization: "Bearer root" } });
  const response = await route(request, {
    env: { TROIKA_TOKENS: JSON.stringify([tokenEntryOf("root", "operator")]), REQUEST_LOG: "failed" },
    pages: { viewer: "", dashboard: {} },
    membership: () => membership,
    transport,
  });
  expect([response.status, await response.json()]).toMatchObject([503, { code: "removed" }]);
  expect(transport).not.toHaveBeenCalled();
});
