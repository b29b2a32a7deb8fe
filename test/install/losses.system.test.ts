/**
 * Tests that no key, token or backup is lost when a disk is full or missing, or when commands are rerun or
 * run concurrently. These tests don't start a host.
 */
import { spawnSync } from "node:child_process";
import { hash, randomUUID } from "node:crypto";
import { once } from "node:events";
import fs, {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import type { RequestListener } from "node:http";
import { createServer } from "node:https";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { readSettings } from "../../cli/host-settings/settings.ts";
import { issueCertificate } from "../../cli/hosts/certificates.ts";
import { updateRecord } from "../../cli/hosts/record.ts";
import { installHost } from "../../cli/install/host.ts";
import { perform } from "../../cli/install/machine.ts";
import type { InstallOptions } from "../../cli/install/options.ts";
import { planInstallation } from "../../cli/install/plan.ts";
import { completeBackup } from "../../cli/install/server-backup.ts";
import { PATHS } from "../../cli/system/paths.ts";
import { readCredentials, trustCa } from "../../cli/tokens/credentials.ts";
import { makeToken } from "../../cli/tokens/file-tokens.ts";
import { readTokens } from "../../cli/tokens/secrets-file.ts";
import { LAUNCHER } from "../../process/installation.ts";
import { lockOneOf } from "../../worker-sim/machine/locks.ts";
import { troika } from "../cli/in-process.ts";
import { freePort } from "../support/ports.ts";
import { captureOutput, contentsOf, type FakeMachine, fakeMachine } from "./fake-machine.ts";

const authorities = getCACertificates("default");
let machine: FakeMachine;
let clusterId: string;

const read = (...path: readonly string[]) => readFileSync(join(...path), "utf8");
const install = (options: InstallOptions = {}) =>
  captureOutput(() => installHost(machine, options)).catch(String);
const head = (clusterId: string, exportId: string) => ({
  type: "export",
  cluster_id: clusterId,
  export_id: exportId,
  applied_index: 1,
  applied_time: 0,
});
const lines = (...all: readonly object[]) =>
  [...all, { type: "end", lines: all.length + 1 }].map((line) => `${JSON.stringify(line)}\n`).join("");
const saveExport = (...all: readonly object[]) =>
  writeFileSync(join(machine.disk, "backup.jsonl"), lines(...all), { mode: 0o600 });

beforeEach(async () => {
  machine = fakeMachine();
  machine.after = (command) => {
    if (command.startsWith("systemctl")) throw new Error("interrupted");
  };
  expect(await install({ publicName: ["localhost"], publicPort: await freePort(1_000) })).toContain(
    "interrupted",
  );
  ({ cluster_id: clusterId } = readSettings(machine.paths.host));
  await updateRecord(machine.paths.hosts, { backup: { folder: machine.disk, mount: machine.disk } });
  saveExport(head(clusterId, "own"));
  await completeBackup(machine.paths);
});
afterEach(() => {
  setDefaultCACertificates(authorities);
  return machine.remove();
});

/**
 * Gives the host a public certificate, starts a stub server that presents it, and returns that server's URL.
 */
async function withPublicCertificate(listener: RequestListener): Promise<string> {
  const { root, paths } = machine;
  await issueCertificate(paths.authority, root, { replica: "public", hostname: "127.0.0.1" });
  const server = createServer({ key: read(root, "host.key"), cert: read(root, "host.pem") }, listener);
  for (const type of ["key", "pem"])
    renameSync(join(root, `host.${type}`), join(paths.host, `tls/public.${type}`));
  trustCa(readCredentials(paths.admin));
  const port = await freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `https://127.0.0.1:${port}`;
}

const record = {
  v: 1,
  sha256: hash("sha256", "a"),
  bytes: 1,
  part_bytes: 1_024,
  owner: "a",
  state: "complete",
  parts: ["a"],
  revision: 1,
  holds: 0,
  references: [],
  due: 1,
};
const file = (fileId: string) => ({ type: "file", record: { ...record, file_id: fileId } });

const exporting = (...all: readonly object[]) =>
  withPublicCertificate(({ url }, response) => {
    if (!url?.includes("/export")) return void response.writeHead(403).end();
    response.writeHead(200, {
      "content-type": "application/x-ndjson",
      "x-founding-id": "a",
      "x-imported-export": "old",
    });
    response.end(lines(...all));
  });

function markRestored(oldUrls: string[]): Promise<void> {
  saveExport(head("old", "old"));
  return updateRecord(machine.paths.hosts, {
    restore: { folder: machine.disk, export_id: "old", old_urls: oldUrls, is_imported: true },
  });
}

test.each(["ca.pem", "cluster.key"])(
  "an upgrade doesn't generate new keys if %s is missing",
  async (name) => {
    rmSync(join(machine.paths.authority, name));
    const before = contentsOf(machine.root);
    expect(await install()).toContain(`is missing ${name}`);
    expect(contentsOf(machine.root)).toEqual(before);
  },
);

test("the backup retains the CA after the server has lost it", async () => {
  const before = read(machine.disk, "server.json");
  rmSync(machine.paths.authority, { recursive: true });
  await completeBackup(machine.paths);
  expect(read(machine.disk, "server.json")).toBe(before);

  const damaged = before.replace("BEGIN", "BEGIM");
  fs.writeFileSync(join(machine.disk, "server.json"), damaged);
  await expect(completeBackup(machine.paths)).rejects.toThrow("server.json is damaged");
  expect(read(machine.disk, "server.json")).toBe(damaged);
});

test.runIf(process.platform === "linux")("a full disk leaves no settings or keys half written", () => {
  const init = (...args: readonly string[]) =>
    spawnSync("prlimit", ["--fsize=2", process.execPath, ...LAUNCHER, "hosts", "init", ...args], {
      encoding: "utf8",
    }).stderr;
  const [before, fresh] = [contentsOf(machine.paths.hosts), join(machine.root, "fresh")];
  expect(init(fresh, "--name", "coordinator-1=https://127.0.0.1:9443")).toContain("too large");
  expect.soft(contentsOf(join(fresh, "authority"))).toEqual({});
  expect(init(machine.paths.hosts)).toContain("too large");
  expect(contentsOf(machine.paths.hosts)).toEqual(before);
});

test.runIf(process.platform === "linux")("tokens that are created concurrently are all saved", async () => {
  const file = machine.paths.variables;
  await captureOutput(async () => {
    await Promise.allSettled(
      ["b", "c", "d"].map((name) => makeToken({ name, role: "prover", file, json: true })),
    );
  });
  expect(
    readTokens(file)
      .map(({ name }) => name)
      .sort(),
  ).toEqual(["admin", "b", "c", "d"]);
});

test("a restore can be rerun after a new backup has archived or replaced its export", async () => {
  const { disk } = machine;
  const plan = () => planInstallation(machine, { restore: disk, backupTo: disk });
  await markRestored([]);
  expect(await plan()).toMatchObject({ type: "refill", folder: disk });
  await troika("backup", disk, "--keep", "7", "--url", await exporting(head(clusterId, "next")));
  expect(await plan()).toMatchObject({ type: "refill", folder: expect.stringContaining("generations") });
  rmSync(join(disk, "generations"), { recursive: true });
  expect(await plan()).toMatchObject({ type: "upgrade", backup: { folder: disk } });
  saveExport(head("another", "another"));
  await expect(plan()).rejects.toThrow("never replaces existing data");
});

test("a server that was restored from a surviving host's export takes over the usual backup directory", async () => {
  const { disk } = machine;
  await markRestored([]);
  mkdirSync(join(disk, "saved"));
  renameSync(join(disk, "backup.jsonl"), join(disk, "saved/backup.jsonl"));
  saveExport(head("old", "older"));
  expect((await planInstallation(machine, { backupTo: disk })).backup?.folder).toBe(disk);
  saveExport(head("another", "older"));
  await expect(planInstallation(machine, { backupTo: disk })).rejects.toThrow("another cluster");
});

test.each(["both have", "a proxy has"])(
  "a restored server distinguishes itself from the old one when %s the public certificate",
  async (who) => {
    let answering = "old";
    const health = (foundingId: string) =>
      JSON.stringify({ raft: { role: "leader", founding_id: foundingId } });
    const url = await withPublicCertificate(({ headers }, response) => {
      expect.soft(headers.authorization).toBeUndefined();
      response.end(health(answering));
    });
    const [key, cert] = ["key", "pem"].map((type) => read(machine.paths.host, `tls/public.${type}`));
    if (who === "a proxy has")
      for (const type of ["key", "pem"]) rmSync(join(machine.paths.host, `tls/public.${type}`));
    await markRestored([url]);
    const plan = () => planInstallation(machine, { backupTo: machine.disk });
    // The restored server isn't running yet, so whatever responds at the old URL must be a different server.
    await expect(plan()).rejects.toThrow("still responds");
    const own = createServer({ key, cert }, (_, response) => response.end(health("new")));
    await once(own.listen(Number(new URL(read(machine.paths.admin, "url")).port), "127.0.0.1"), "listening");
    onTestFinished(() => own.close().closeAllConnections());
    await expect(plan()).rejects.toThrow("still responds");
    answering = "new";
    expect((await plan()).backup?.folder).toBe(machine.disk);
  },
);

test("a backup on the host's disk leaves enough space for the Raft log", async () => {
  const large = {
    type: "file",
    record: { ...record, file_id: randomUUID(), bytes: 2 ** 20, part_bytes: 2 ** 20 },
  };
  const url = await exporting(head(clusterId, "next"), large);
  const disk = { ...fs.statfsSync(machine.disk), bsize: 1, blocks: 1e7, bavail: 0 };
  const spies = [
    vi.spyOn(fs, "statfsSync").mockReturnValue(disk),
    vi.spyOn(PATHS, "host", "get").mockReturnValue(machine.paths.host),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
  const last = read(machine.disk, "backup.jsonl");
  // With 1 MB free, there is no space for the export. With 2 MB, the export fits but the file that it lists
  // doesn't.
  for (disk.bavail of [1e6, 2e6])
    await expect(troika("backup", machine.disk, "--url", url)).rejects.toThrow(
      "disk space that the host needs",
    );
  expect(read(machine.disk, "backup.jsonl")).toBe(last);
});

test("the installer's lock blocks a concurrent installation, but an unprivileged user's lock doesn't", async () => {
  onTestFinished(await lockOneOf([`install-${machine.root.slice(-64)}`], new AbortController().signal));
  const second = () => expect(perform(machine, [])).rejects.toThrow("Another installation");
  await captureOutput(() => perform(machine, [["First", second]]));
});

test("a killed command leaves no stale lock", async () => {
  const file = machine.paths.variables;
  const before = readdirSync(machine.paths.host);
  const script = `import { withTokensLocked } from "./cli/tokens/secrets-file.ts";
    await withTokensLocked(process.argv[1], () => process.kill(process.pid, "SIGKILL"));`;
  expect(spawnSync(process.execPath, ["--input-type=module", "-e", script, file]).signal).toBe("SIGKILL");
  await troika("token", "b", "prover", "--file", file);
  expect(readdirSync(machine.paths.host)).toEqual(before);
});

test("the instructions for variables.json cover self-hosted machines before Cloudflare", async () => {
  const options = {
    name: "a",
    role: "prover",
    file: join(machine.root, "variables.json"),
    json: true,
  } as const;
  const output = await captureOutput(() =>
    makeToken(options).then(() => makeToken({ ...options, rotate: true })),
  );
  expect(output).toMatch(/On self-hosted machines[\s\S]*On Cloudflare/);
});

test("an export ID can't be used to write outside the backup directory", async () => {
  saveExport(head(clusterId, "/../../x"));
  await troika("backup", machine.disk, "--url", await exporting(head(clusterId, "next")));
  expect(existsSync(join(machine.disk, "../x"))).toBe(false);
});

test("files left over from failed backups are deleted, but the last successful backup's files are kept", async () => {
  const [last, leftover, next] = [randomUUID(), randomUUID(), randomUUID()];
  for (const id of [last, leftover]) {
    mkdirSync(join(machine.disk, "files", id), { recursive: true });
    writeFileSync(join(machine.disk, "files", id, "0.0123456789abcdef"), "");
  }
  saveExport(head(clusterId, "own"), file(last));
  const url = await exporting(head(clusterId, "next"), file(next));
  await expect(troika("backup", machine.disk, "--url", url)).rejects.toThrow("403");
  expect(readdirSync(join(machine.disk, "files"))).toEqual([last]);
});
