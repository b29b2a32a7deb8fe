/** Tests that a host with the wrong cluster.key or CA is distinguished from one that is down. */
import { randomBytes } from "node:crypto";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { ensureCa, issueCertificate } from "../../cli/hosts/certificates.ts";
import { createIdentity } from "../../cli/system/x509.ts";
import { createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { eventually } from "../cluster/harness.ts";
import { ENTRY, type Host, startHosts } from "../support/hosts.ts";

vi.setConfig({ testTimeout: 120_000 });

const THREE = "coordinator-3";
const REMEDY = "sudo troika hosts invite .*--out FOLDER.*sudo troika hosts install FOLDER";
const PATIENT = { timeout: 20_000 };
const { hosts, logs, group, close } = await startHosts();
afterAll(close);
const [entry, three] = [hosts.get(ENTRY), hosts.get(THREE)] as [Host, Host];
const shown = async () => (await troika("cluster", "--url", entry.url)).output;
const add = () => createClient({ url: entry.url, retry_for_ms: 0 }).cluster.add({ node_id: THREE });

async function expectNamed(cause: string): Promise<void> {
  const message = new RegExp(`${cause}.*${REMEDY}`);
  await eventually("the host runs", async () => (await fetch(`${three.url}/api/v1/overview`)).ok);
  await eventually("another host leads", () => group.client.cluster.transferLeadership(ENTRY));
  await expect.soft(add()).rejects.toThrow(message);
  expect.soft(await shown()).toMatch(new RegExp(`warning: .*coordinator-3.*${message.source}`));
  await expect.poll(() => logs.join("\n"), PATIENT).toMatch(new RegExp(`coordinator-1.*${message.source}`));
  await expect
    .poll(() => logs.join("\n"), PATIENT)
    .toMatch(new RegExp(`coordinator-3.*coordinator-[12].*${cause}`));
}

test("a host that is simply down isn't reported as having a wrong key or certificate", async () => {
  await three.kill();
  await eventually("another host leads", () => group.client.cluster.transferLeadership(ENTRY));
  await expect(add()).rejects.toThrow(/is not responding to the leader/);
  expect(await shown()).not.toMatch(/cluster\.key|\bCA\b/);
});

test("a wrong cluster.key is reported, along with the fix", async ({ onTestFinished }) => {
  const { keys } = three.settings;
  const right = { ...keys };
  onTestFinished(() => void Object.assign(keys, right));
  await three.kill();
  for (const name of Object.keys(keys)) keys[name] = randomBytes(32).toString("hex");
  await three.start();
  await expectNamed("cluster\\.key");
  expect(logs.join()).not.toMatch(new RegExp([...Object.values(keys), ...Object.values(right)].join("|")));
});

test("an expired certificate is reported, along with the fix", async () => {
  const read = (name: string) => readFileSync(join(three.directory, "../../hosts/authority", name), "utf8");
  const { key, certificate } = await createIdentity({
    name: THREE,
    hostnames: ["127.0.0.3"],
    days: 10,
    now: Date.UTC(2020, 0),
    issuer: { key: read("ca.key"), certificate: read("ca.pem") },
  });
  await three.kill();
  writeFileSync(join(three.directory, "tls/host.key"), key);
  writeFileSync(join(three.directory, "tls/host.pem"), certificate);
  await three.start();
  await expect.poll(shown, PATIENT).toMatch(/^coordinator-3 +certificate expired/m);
  expect(await shown()).toMatch(/warning: .*host\.pem.*coordinator-3.*expired.*troika hosts install/);
  await eventually("another host leads", () => group.client.cluster.transferLeadership(ENTRY));
  const code = "replica-unreachable";
  await expect(add()).rejects.toMatchObject({ code, message: expect.stringContaining("has expired") });
  const { cluster } = createClient({ url: entry.url, retry_for_ms: 0 });
  await expect(cluster.promote(THREE)).rejects.toMatchObject({ code });
});

test("a certificate from a different CA is reported, along with the fix", async () => {
  const [authority, tls] = [join(three.directory, "other"), join(three.directory, "tls")];
  await three.kill();
  await ensureCa(authority, "another");
  await issueCertificate(authority, tls, { replica: THREE, hostname: "127.0.0.3" });
  copyFileSync(join(authority, "ca.pem"), join(tls, "ca.pem"));
  logs.length = 0;
  await three.start();
  await expectNamed("was not issued by the CA");
});
