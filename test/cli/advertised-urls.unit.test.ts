/** Tests which cluster addresses `token --out` and the installer give to other machines. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { allAddresses } from "../../cli/cluster/token-directory.ts";
import { clientUrls } from "../../cli/host-settings/public-names.ts";
import type { ClusterView } from "../../src/api/members.ts";

const NAMES = ["a.example", "b.example", "c.example"];
const PRIVATE = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
const urlsOf = (hosts: readonly string[]) => hosts.map((host) => `https://${host}:8443`);

test.each([
  [NAMES, PRIVATE, NAMES],
  [NAMES, PRIVATE.slice(0, 1), NAMES],
  [NAMES, ["a.example", ...PRIVATE.slice(1)], NAMES],
  [NAMES.slice(0, 2), PRIVATE, [...NAMES.slice(0, 2), ...PRIVATE]],
  [["a.example", "b.example", "localhost"], PRIVATE, ["a.example", "b.example", "localhost", ...PRIVATE]],
])("with the public names %j and the hosts %j, clients receive %j", async (publicNames, hosts, expected) => {
  const directory = mkdtempSync(join(tmpdir(), "troika-names-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const peers = Object.fromEntries(
    hosts.map((host, at) => [`coordinator-${at + 1}`, `https://${host}:9443`]),
  );
  const identity = {
    v: 1,
    replica: "coordinator-1",
    cluster_id: "c",
    keys: { "coordinator-1": "0".repeat(64) },
  };
  const settings = { ...identity, public: "https://a.example:8443", public_names: publicNames, peers };
  writeFileSync(join(directory, "host.json"), JSON.stringify(settings));
  const members = Object.values(peers).map((address) => ({ address })) as ClusterView["members"];
  expect(await allAddresses(["https://localhost:8443"], members, directory)).toEqual(urlsOf(expected));
  // The client URLs must include every host. A backup records them, so that a restore can check that the old
  // hosts are gone.
  if (hosts.length > 1) expect(clientUrls(settings)).toEqual(expect.arrayContaining(urlsOf(hosts)));
});
