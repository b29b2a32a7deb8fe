/** Tests the client URLs that the cluster view lists for each member. */
import { expect, test } from "vitest";
import { ownClientUrls } from "../../cli/host-settings/public-names.ts";
import { createIdentity } from "../../cli/system/x509.ts";
import type { ClusterView } from "../../src/api/members.ts";
import { parseConfiguration } from "../../src/config/configuration.ts";
import type { Role } from "../../src/config/tokens.ts";
import type { Reported } from "../../src/router/cluster-client/cluster-client.ts";
import { withClientUrls } from "../../src/router/health/client-urls.ts";

const HOST = {
  REPLICAS: "1",
  HOST_REPLICA: "coordinator-1",
  HOST_CLIENT_URLS: "https://shared:8443,https://10.0.0.1:8443",
  PEERS: "coordinator-1=https://10.0.0.1:9443",
};
const placeOf = (at: number) => ({
  node_id: `coordinator-${at + 1}`,
  address: `https://10.0.0.${at + 1}:9443`,
});

/**
 * Returns the client URL that `role` sees for each member.
 *
 * @param told The URLs that each member reports, or undefined for a member that runs 0.7.0.
 */
function urlsFor(role: Role, told: readonly (readonly string[] | undefined)[], variables: object = HOST) {
  const members = told.map((_, at) => placeOf(at)) as ClusterView["members"];
  const reported = told.map((clientUrls, at) => ({
    seen: { ok: true, value: { replica: placeOf(at), client_urls: clientUrls } },
  }));
  const context = { configuration: parseConfiguration({ ...variables }), role };
  return withClientUrls(members, reported as Reported[], context).map(({ client_url }) => client_url);
}

test("lists a member's own URL rather than a shared one, and falls back to the peer address for an older release", () => {
  const shared = [1, 2].map((host) => ["https://shared:8443", `https://10.0.0.${host}:8443`]);
  expect(urlsFor("operator", [...shared, ["https://own", "https://10.0.0.3"], undefined])).toEqual([
    "https://10.0.0.1:8443",
    "https://10.0.0.2:8443",
    "https://own",
    "https://10.0.0.4:8443",
  ]);
});

test("client URLs are shown to provers, hidden from submitters and viewers, and omitted on Cloudflare", () => {
  const told = [["https://own"]];
  expect(urlsFor("prover", told)).toEqual(["https://own"]);
  expect([urlsFor("submitter", told), urlsFor("viewer", told), urlsFor("operator", told, {})]).toEqual([
    [undefined],
    [undefined],
    [undefined],
  ]);
});

test.each([
  ["https://10.0.0.1:8443", [], ["https://10.0.0.1:8443"]],
  ["https://0.0.0.0:8443", ["203.0.113.7", "b"], ["https://203.0.113.7:8443", "https://10.0.0.1:8443"]],
  ["https://[::]:443", ["localhost", "2001:db8::7"], ["https://[2001:db8::7]", "https://10.0.0.1"]],
  ["https://192.168.0.1:8443", [], ["https://192.168.0.1:8443"]],
])("a host that listens on %s with the names %j advertises %j", (url, publicNames, told) => {
  const peers = { "coordinator-1": "https://10.0.0.1:9443" };
  const settings = { v: 1, replica: "coordinator-1", cluster_id: "c", peers, keys: {} } as const;
  expect(ownClientUrls({ ...settings, public: url, public_names: publicNames })).toEqual(told);
});

test("a host with a public certificate advertises only the hostnames that the certificate covers", async () => {
  const publicNames = ["a.example.com", "b.example.net", "c.example.net"];
  const peers = { "coordinator-2": "https://10.0.0.2:9443" };
  const settings = {
    v: 1,
    replica: "coordinator-2",
    cluster_id: "troika",
    public: "https://a.example.com",
    public_names: publicNames,
    peers,
    keys: {},
  } as const;
  const { certificate } = await createIdentity({ name: "public", hostnames: ["*.example.net"], days: 2 });
  expect(ownClientUrls(settings, certificate)).toEqual(["https://b.example.net", "https://c.example.net"]);
});
