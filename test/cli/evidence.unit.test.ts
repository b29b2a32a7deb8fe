/**
 * Checks that operator commands don't report success or failure based on incomplete responses from the
 * cluster.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { RunningGroup } from "../../cli/deploy/running-group.ts";
import { checkRunning } from "../../cli/deploy/running-versions.ts";
import { updateRecord } from "../../cli/hosts/record.ts";
import { servingOldHosts } from "../../cli/install/old-cluster.ts";
import { pathsIn } from "../../cli/system/paths.ts";
import { createClient } from "../../src/client/index.ts";
import { VERSIONS } from "../../src/protocol/versions.ts";
import { hangUp, respondWith, respondWithError, scriptedServer } from "../client/scripted-server.ts";
import { troika } from "./in-process.ts";

const NAMES = ["coordinator-1", "coordinator-2", "coordinator-3"];
const members = NAMES.map((nodeId) => ({ node_id: nodeId, role: "follower" }));
const OF_LEADER = {
  node_id: "coordinator-1",
  leader: "coordinator-1",
  commit_index: 1,
  members,
  warnings: [],
};
/** The cluster view from a replica that isn't a member. */
const BLANK = { node_id: "coordinator-2", members: [], warnings: ["it has lost its storage"] };

type Reply = (response: ServerResponse) => void;

async function serve(responseTo: (path: string) => Reply): Promise<string> {
  return (await scriptedServer((response) => responseTo(response.req.url ?? "")(response))).url;
}

test("a rolling deployment trusts only the leader's member list", async () => {
  const { url } = await scriptedServer(respondWith(200, BLANK), respondWith(200, OF_LEADER));
  expect((await new RunningGroup(createClient({ url })).view()).members).toHaveLength(3);
});

test("a rolling deployment doesn't treat an empty member list as healthy", async () => {
  const views = [BLANK, OF_LEADER];
  const asked: string[] = [];
  const url = await serve((path) => {
    if (path.endsWith("/cluster")) return respondWith(200, views.shift());
    if (!path.endsWith("/health")) return respondWith(200, { items: [] });
    asked.push(path);
    return respondWith(200, { status: "healthy", raft: { leader_id: "coordinator-1", applied_index: 1 } });
  });
  await new RunningGroup(createClient({ url })).healthy();
  expect(asked).toHaveLength(3);
});

test("a deployment fails if only a minority of voters report their versions", async () => {
  const { tables, log, messages } = VERSIONS;
  const versions = { tables: tables.newest, log: log.newest, messages: messages.newest, rules: 1 };
  const url = await serve((path) => {
    if (path.endsWith("/cluster")) return respondWith(200, OF_LEADER);
    if (path.includes("coordinator-3")) return respondWith(200, { node_id: "coordinator-3", versions });
    return respondWithError(503, "replica-unreachable", false);
  });
  await expect(checkRunning(url)).rejects.toThrow("Only 1 of 3 voters");
});

test("cluster --check fails if it finds no replicas", async () => {
  const url = await serve((path) =>
    respondWith(200, path.endsWith("/cluster") ? BLANK : { status: "healthy", raft: {} }),
  );
  await expect(troika("cluster", "--check", "--json", "--url", url)).rejects.toThrow(
    "doesn't belong to a cluster",
  );
});

test("a removal with an unknown outcome warns that it may have taken effect", async () => {
  const url = await serve(() => respondWithError(504, "commit-outcome-unknown", false));
  await expect(troika("cluster", "remove", "coordinator-2", "--url", url)).rejects.toThrow(
    "may still have taken effect",
  );
});

const listOf = (admin: readonly string[], ...unchecked: readonly string[]): Reply =>
  respondWith(200, {
    items: admin.map((host) => ({ name: "admin", role: "operator", source: "variable", hosts: [host] })),
    unchecked_hosts: unchecked.map((host) => ({ host, reason: "it is down" })),
  });

test.for<[string, boolean, Reply]>([
  ["another host has it", true, listOf(["coordinator-2"])],
  ["the tokens can't be listed", true, respondWithError(503, "no-leader", false)],
  ["another host can't be checked", true, listOf([], "coordinator-3")],
  ["only that host has it", false, listOf(["coordinator-1"])],
  ["only that host can't be checked", false, listOf([], "coordinator-1")],
  ["the cluster has no tokens", false, respondWithError(409, "tokens-off", false)],
])(
  "removing the first host prints a reminder to rotate the admin token only if needed (%s: %s)",
  async ([, isDue, list]) => {
    const replicas = NAMES.map((name) => ({ address: `https://${name}:9443` }));
    const url = await serve((path) =>
      path.endsWith("/tokens") ? list : respondWith(200, { replicas, request_id: "r" }),
    );
    const { output, errors } = await troika("cluster", "remove", "coordinator-1", "--url", url);
    expect(output).toContain("was removed");
    expect(errors.includes("troika token admin --rotate --overlap 0")).toBe(isDue);
  },
);

test("removing a restored cluster's first host lists the admin tokens that still need rotating", async () => {
  const items = [
    { name: "admin", source: "cluster" },
    { name: "admin-2", source: "variable", hosts: NAMES },
    { name: "admin-coordinator-2", source: "variable", hosts: ["coordinator-2"] },
  ];
  const url = await serve(() => respondWith(200, { items, unchecked_hosts: [], request_id: "r" }));
  const { errors } = await troika("cluster", "remove", "coordinator-1", "--url", url);
  expect(errors.match(/\S+(?= --rotate)/g)).toEqual(["admin", "admin-2"]);
});

test("rotating a backup job's token warns against saving the new one on its host", async () => {
  const name = "nightly-backup-coordinator-2";
  const items = [{ name, role: "backup", source: "variable", hosts: ["coordinator-2"] }];
  const lists = { items, unchecked_hosts: [], may_survive_on: [] };
  const url = await serve(() =>
    respondWith(200, {
      ...lists,
      status: "healthy",
      raft: {},
      token: "ops",
      role: "backup",
      request_id: "r",
    }),
  );
  const { errors } = await troika("token", name, "--rotate", "--overlap", "0", "--url", url);
  expect(errors).toContain("don't save the new token there");
});

test("a host of the old cluster is detected even if it reports no founding ID and the local host is down", async () => {
  const root = mkdtempSync(join(tmpdir(), "troika-restored-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const { host, hosts, admin } = pathsIn(root);
  const own = await serve(() => hangUp);
  const urls = [await serve(() => respondWith(200, { raft: { role: "follower" } }))];
  const settings = { v: 1, replica: "coordinator-1", cluster_id: "new", public: own, peers: {}, keys: {} };
  mkdirSync(host, { recursive: true, mode: 0o700 });
  writeFileSync(join(host, "host.json"), JSON.stringify(settings));
  const find = () => servingOldHosts(join(admin, "token"));

  await updateRecord(hosts, { old_cluster: { urls, founding_id: "old" } });
  expect(await find()).toEqual(urls);
  await updateRecord(hosts, { old_cluster: { urls } });
  await expect(find()).rejects.toThrow(`it is unknown whether ${urls[0]} belongs`);
});
