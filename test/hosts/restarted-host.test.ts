/**
 * Runs `troika serve` on three hosts. Tests that a restarted host rejoins immediately, and that a host with
 * outdated tokens is reported.
 */

import { copyFile, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { ClusterView } from "../../src/api/members.ts";
import type { Overview } from "../../src/api/overview.ts";
import { troika } from "../cli/in-process.ts";
import { event, eventually } from "../cluster/harness.ts";
import { GuideHosts } from "../docs/guide-hosts.ts";
import { machineOf } from "../support/machines.ts";

const TROIKA = fileURLToPath(new URL("../../cli/troika.js", import.meta.url));
const ADDRESSES = `127.${(process.pid >> 8) % 256}.${process.pid % 256}`;
const NAMES = ["coordinator-1", "coordinator-2", "coordinator-3"];

let directory: string;
let hosts: GuideHosts;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "troika-restarted-"));
  const variables = join(directory, "variables.json");
  await writeFile(variables, JSON.stringify({ SLEEP_AFTER_MS: "500", INPUT_RETENTION: "until-proved" }));
  const names = NAMES.flatMap((name, at) => ["--name", `${name}=http://${ADDRESSES}.${at + 1}:9443`]);
  await troika("hosts", "init", join(directory, "hosts"), "--variables", variables, ...names);
  hosts = new GuideHosts(TROIKA, directory, ADDRESSES);
  await hosts.act("serve", NAMES);
});
afterAll(async () => {
  await hosts.end();
  await rm(directory, { recursive: true, force: true });
});

const urlOf = (name: string, path: string) => `http://${ADDRESSES}.${name.at(-1)}:8443${path}`;

async function post(name: string, path: string, body: object): Promise<boolean> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(urlOf(name, path), { method: "POST", headers, body: JSON.stringify(body) });
  await response.arrayBuffer();
  return response.ok;
}

test("a restarted host learns of a leader elected while it was down, even if the cluster is idle", async () => {
  await eventually("the group is founded", () => post("coordinator-1", "/events", event("Noted", {})));
  const overview = async (at: string): Promise<Overview> =>
    (await fetch(urlOf(at, "/api/v1/overview"))).json() as Promise<Overview>;
  const idle = (at: string) =>
    eventually("the group is idle", async () => {
      const seen = await overview(at);
      return seen.asleep && seen;
    });
  const { leader } = await idle("coordinator-1");
  const [away = "", other = ""] = NAMES.filter((name) => name !== leader);
  await hosts.act("stop", [away]);
  await eventually("another host leads", () => post(other, "/api/v1/cluster/leader/transfer", { to: other }));
  await idle(other);
  await hosts.act("serve", [away]);
  await eventually("it knows the new term", async () => {
    const { replicas, term } = await overview(other);
    return replicas.every((replica) => "role" in replica && replica.term === term);
  });
});

test("the cluster warns as long as a host's variables.json still contains a revoked token", async () => {
  const file = join(directory, "variables.json");
  const { token } = JSON.parse((await troika("token", "ops", "operator", "--file", file, "--json")).output);
  const copyTo = (names: readonly string[]) =>
    Promise.all(names.map((name) => copyFile(file, join(machineOf(directory, name), "variables.json"))));
  const headers = { authorization: `Bearer ${token}` };
  async function warnings(): Promise<string> {
    const response = await fetch(urlOf("coordinator-1", "/api/v1/cluster"), { headers });
    return ((await response.json()) as ClusterView).warnings.join();
  }
  const options = { timeout: 30_000 };
  await troika("token", "leaked", "submitter", "--file", file);
  await copyTo(["coordinator-3"]);
  await troika("token", "leaked", "--revoke", "--file", file);
  await copyTo(["coordinator-1", "coordinator-2"]);
  await expect
    .poll(warnings, options)
    .toContain("different tokens (one list on coordinator-1 and coordinator-2, another on coordinator-3)");
  await copyTo(["coordinator-3"]);
  await expect.poll(warnings, options).toBe("");
});
