/** Tests the dashboard's Cluster view when each replica runs on a separate host. */
import { X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { VERSION } from "../../src/config/version.ts";
import { day } from "../../src/dashboard/model/format.ts";
import { browserMissing, launchBrowser, type Visit, visit } from "../browser/browser.ts";
import { type Hosts, startHosts } from "../support/hosts.ts";

describe.skipIf(browserMissing() !== undefined)("the Cluster view of three hosts", () => {
  let cluster: Hosts;
  let browser: Browser;
  let seen: Visit;
  let page: Page;
  beforeAll(async () => {
    [cluster, browser] = await Promise.all([startHosts(), launchBrowser()]);
    seen = await visit(browser, cluster.group.url);
    page = seen.page;
    await page.goto("/dashboard#/cluster");
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.close();
  });

  test("shows each host's version, address and certificate expiry", async () => {
    for (const [name, { directory, settings }] of cluster.hosts) {
      const row = page.getByRole("row", { name });
      const certificate = new X509Certificate(await readFile(join(directory, "tls", "host.pem")));
      await row.getByText(VERSION, { exact: true }).waitFor();
      await row.getByText(new URL(settings.peers[name] ?? "").port).waitFor();
      await row.getByText(`certificate until ${day(certificate.validToDate.getTime())}`).waitFor();
    }
  });

  test("stops the leader, shows its successor, and restarts the old leader", async () => {
    const stopped = await cluster.group.leader();
    await page.getByRole("button", { name: "Stop the leader" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Stop the leader" }).click();
    await page.locator(".drill", { hasText: "Writes resumed" }).waitFor();
    const next = await cluster.group.leader();
    expect(next).not.toBe(stopped);
    await page.locator(".drill", { hasText: `${next} is the leader` }).waitFor();
    await page.getByRole("button", { name: `Start ${stopped} again` }).click();
    await page.getByRole("row", { name: stopped }).getByText("Follower").waitFor();
    expect(seen.faults).toEqual([]);
  });

  test("shows the time of the last successful backup", async () => {
    const reported = await fetch(`${cluster.group.url}/api/v1/cluster/backups`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ folder_id: crypto.randomUUID(), lacking_files: 0 }),
    });
    expect(reported.status).toBe(204);
    for (const view of ["", "cluster"]) {
      await page.goto("about:blank");
      await page.goto(`/dashboard#/${view}`);
      await page.getByText(/^Last successful backup: .*(ago|now)$/).waitFor();
    }
  });

  test("shows the address of a host that is down, and the command to invite a new host", async () => {
    const victim = await cluster.victim();
    await victim.kill();
    const { replica, peers } = victim.settings;
    await page.goto("/dashboard#/cluster");
    const row = page.locator("tr.absent", { hasText: replica });
    await row.getByText(new URL(peers[replica] ?? "").host, { exact: true }).waitFor();
    await page.getByText("Add or remove a replica").click();
    await page.getByText("sudo troika hosts invite coordinator-4=").waitFor();
  });
});
