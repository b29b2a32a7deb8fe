/**
 * Tests how the installers handle an existing backup job or backup directory. These tests don't start a host.
 */
import { once } from "node:events";
import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import promises from "node:fs/promises";
import { createServer } from "node:http";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { readSettings } from "../../cli/host-settings/settings.ts";
import { installBackup } from "../../cli/install/backup.ts";
import { installBackupJob, runBackupJob, writeBackupUnits } from "../../cli/install/backup-job.ts";
import { installHost } from "../../cli/install/host.ts";
import { planInstallation } from "../../cli/install/plan.ts";
import { completeBackup } from "../../cli/install/server-backup.ts";
import { writePrivate } from "../../process/files/write-private.ts";
import { freePort } from "../support/ports.ts";
import { captureOutput, contentsOf, type FakeMachine, fakeMachine } from "./fake-machine.ts";

let machine: FakeMachine;
beforeEach(() => {
  machine = fakeMachine();
  return () => machine.remove();
});

const place = () => ({ folder: machine.disk, mount: machine.disk });

/** Installs a server without starting it, and writes a backup of it in the format of release 0.7.0. */
async function installServer(): Promise<void> {
  machine.after = (command) => {
    if (command.startsWith("systemctl")) throw new Error("interrupted");
  };
  const options = { publicName: ["localhost"], publicPort: await freePort(1_000) };
  await expect(captureOutput(() => installHost(machine, options))).rejects.toThrow("interrupted");
  machine.after = () => {};
  await writePrivate(machine.paths.job, { url: "https://localhost", token: "job" });
  const { cluster_id } = readSettings(machine.paths.host);
  await writePrivate(machine.disk, { "backup.jsonl": JSON.stringify({ type: "export", cluster_id }) });
}

test("an upgrade stops before the restart for a setting that serve would refuse", async () => {
  await installServer();
  const upgrade = (Environment = "") => {
    const run = async (...words: string[]) => (words.includes("--property=Environment") ? Environment : "");
    return captureOutput(() => installHost({ ...machine, run }, { dryRun: true, force: true }));
  };
  await expect(upgrade("TENANTS=separate")).rejects.toThrow(
    "TENANTS is set in the environment of troika.service",
  );
  expect(await upgrade("TENANTS=shared")).toContain("dry run");
  const path = join(machine.paths.host, "host.json");
  writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), TENANTS: "separate" }));
  await expect(upgrade()).rejects.toThrow("TENANTS is set in host.json");
});

test("neither installer replaces another cluster's backup job", async () => {
  const { root, paths, disk } = machine;
  const port = await freePort();
  const refusing = createServer((_, response) =>
    response.writeHead(401).end(JSON.stringify({ code: "unauthorized", retryable: false })),
  );
  await once(refusing.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => refusing.close().closeAllConnections());
  const [first, other] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port}/other`];
  await writePrivate(paths.job, { url: first, token: "first" });
  await writeBackupUnits(machine, place(), false);
  await writePrivate(root, { "other/url": other, "grown/url": `${other},${first}/` });
  await writePrivate(root, { "other/token": "other", "grown/token": "grown" });
  const before = contentsOf(root);
  const refusal = `already backs up the cluster at ${first}`;
  const installing = (name: string) => installBackup(machine, join(disk, name), join(root, name), undefined);
  await expect(installing("other")).rejects.toThrow(refusal);
  await expect(planInstallation(machine, { publicName: ["localhost"], backupTo: disk })).rejects.toThrow(
    refusal,
  );
  await expect(installing("grown")).rejects.toThrow("Create a new token directory");
  expect(contentsOf(root)).toEqual(before);
});

test("a failed job isn't reported as successful just because another machine has updated the backup", async () => {
  let backups = 0;
  const failing = { ...machine, run: () => Promise.reject(new Error("the job has failed")) };
  await expect(runBackupJob(failing, machine.disk, "No backup.", async () => ++backups)).rejects.toThrow(
    "No backup.",
  );
});

test("the job fails with an explanation if it can't save the server's settings", async () => {
  await installServer();
  await captureOutput(() => installBackupJob(machine, place()));
  // The command must not have a `-` prefix, which would make systemd ignore its failure.
  expect(readFileSync(join(machine.paths.units, "troika-backup.service"), "utf8")).toMatch(
    /^ExecStartPost=\+.*complete-backup/m,
  );
  rmSync(machine.paths.hosts, { recursive: true });
  await expect(completeBackup(machine.paths)).rejects.toThrow("but not the server's settings");
});

test("a backup with unread files gets the server's settings, and still fails the job", async () => {
  await installServer();
  await captureOutput(() => installBackupJob(machine, place()));
  const unit = readFileSync(join(machine.paths.units, "troika-backup.service"), "utf8");
  expect(unit).toMatch(/^SuccessExitStatus=3$/m);
  const manifest = { v: 1, export_id: "", created_at: new Date(), sha256: "", lacking: ["a"], unread: ["a"] };
  writeFileSync(join(machine.disk, "backup.manifest.json"), JSON.stringify(manifest));
  await expect(completeBackup(machine.paths)).rejects.toThrow("missing files that couldn't be read");
  expect(readFileSync(join(machine.disk, "server.json"), "utf8")).toContain('"variables"');
});

test("the job doesn't replace another program's server.json", async () => {
  await installServer();
  await captureOutput(() => installBackupJob(machine, place()));
  const [path, theirs] = [join(machine.disk, "server.json"), '{"listen":8080}'];
  writeFileSync(path, theirs);
  await expect(completeBackup(machine.paths)).rejects.toThrow("doesn't belong");
  expect(readFileSync(path, "utf8")).toBe(theirs);
});

test.each(["chown", "rename"] as const)(
  "an earlier backup's server.json is preserved on a network share that doesn't allow %s",
  async (call) => {
    await installServer();
    await captureOutput(() => installBackupJob(machine, place()));
    const [newest, earlier] = [
      join(machine.disk, "server.json"),
      join(machine.disk, "earlier-1/server.json"),
    ];
    const old = '{"v":1,"urls":[]}';
    writeFileSync(newest, old, { mode: 0o600 });
    mkdirSync(join(earlier, ".."));
    linkSync(newest, earlier);
    const real = promises[call] as (...args: unknown[]) => Promise<void>;
    const spy = vi.spyOn(promises, call).mockImplementation(async (path: unknown, ...rest: unknown[]) => {
      if (!String(path).startsWith(machine.disk)) return real(path, ...rest);
      throw Object.assign(new Error("EPERM"), { code: "EPERM", syscall: call });
    });
    syncBuiltinESMExports();
    onTestFinished(() => {
      spy.mockRestore();
      syncBuiltinESMExports();
    });
    const hasSucceeded = await completeBackup(machine.paths).then(
      () => true,
      () => false,
    );
    expect(readFileSync(earlier, "utf8")).toBe(old);
    expect([hasSucceeded, readFileSync(newest, "utf8") !== old]).toEqual(Array(2).fill(call === "chown"));
  },
);
