/**
 * Tests that a service can't gain root's privileges when root runs commands in a directory that the service
 * can write to.
 */
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { localClusters } from "../../cli/connection/running.ts";
import { inviteHost } from "../../cli/install/invite.ts";
import { LAUNCHER } from "../../process/installation.ts";
import { acquireLock } from "../../process/lock.ts";
import { freePort } from "../support/ports.ts";

const SERVICE = 987;

describe.runIf(process.getuid?.() === 0)("the CLI running as root", () => {
  let cwd: string;
  const at = (path: string) => join(cwd, path);
  const troika = (line: string, env: NodeJS.ProcessEnv = {}) =>
    spawnSync(process.execPath, [...LAUNCHER, ...line.split(" ")], { cwd, env, encoding: "utf8" });

  beforeEach(() => {
    cwd = mkdtempSync(join(tmpdir(), "troika-root-"));
    chmodSync(cwd, 0o755);
    for (const directory of ["service", "private"]) mkdirSync(at(directory), { mode: 0o700 });
    chownSync(at("service"), SERVICE, SERVICE);
  });
  afterEach(() => rmSync(cwd, { recursive: true }));

  test("doesn't modify root's files through a service's symlink", () => {
    writeFileSync(at("private/a.json"), "{}");
    symlinkSync(at("private/a.json"), at("service/variables.json"));
    symlinkSync(at("private"), at("service/folder"));
    symlinkSync("service/variables.json", at("shortcut.json"));
    for (const file of ["service/folder/b.json", "service/variables.json", "shortcut.json"]) {
      const { status, stderr } = troika(`token a operator --file ${file}`);
      expect(readdirSync(at("private"))).toEqual(["a.json"]);
      expect(readFileSync(at("private/a.json"), "utf8")).toBe("{}");
      expect([status, stderr]).toEqual([1, expect.stringContaining("permission")]);
    }
  });

  test("makes the service the owner of the token file, and the sudo user the owner of the credentials", () => {
    const sudo = { SUDO_UID: "1234", SUDO_GID: "1234" };
    troika("token a prover --file service/variables.json --out a --url https://troika.example", sudo);
    expect(["service/variables.json", "a", "a/token"].map((path) => statSync(at(path)).uid)).toEqual([
      SERVICE,
      1234,
      1234,
    ]);
    expect(readdirSync(at("a")).sort()).toEqual([".gitignore", "token", "url"]);
  });

  test.each(["serve service", "backup service --state private"])(
    "refuses to run `%s`, and suggests running it as the service user",
    (line) => {
      const { stderr } = troika(line, { SUDO_UID: "1234" });
      expect(stderr).toContain(`sudo -u '#${SERVICE}'`);
      expect(readdirSync(at("service"))).toEqual([]);
    },
  );

  test.each([
    ["all users", 0o777, 0],
    ["a service's group", 0o770, SERVICE],
    ["all users, like /tmp", 0o1777, 0],
  ])("doesn't create a token file in a directory that is writable by %s", (_, mode, group) => {
    chownSync(at("service"), 0, group);
    chmodSync(at("service"), mode);
    const { stderr } = troika("token a operator --file service/a.json", { SUDO_UID: "1234" });
    expect(stderr).toContain(`a service could change ${at("service")}.`);
    expect(readdirSync(at("service"))).toEqual([]);
  });

  test("imports a service's directory with root's token, but doesn't follow its symlinks to root's files", async () => {
    const received: unknown[] = [];
    const server = createServer(({ headers }, response) => {
      received.push(headers.authorization);
      response.writeHead(403).end();
    });
    const port = await freePort();
    await once(server.listen(port, "127.0.0.1"), "listening");
    onTestFinished(() => server.close().closeAllConnections());
    const env = {
      SUDO_UID: "1234",
      TROIKA_URL: `http://127.0.0.1:${port}`,
      TROIKA_TOKEN_FILE: "private/token",
    };
    const importing = () =>
      promisify(execFile)(process.execPath, [...LAUNCHER, "import", "service"], { cwd, env });
    writeFileSync(at("private/token"), "secret");
    writeFileSync(at("private/export"), '{"type":"export","export_id":"a"}\n{"type":"end","lines":2}\n');
    symlinkSync(at("private/export"), at("service/backup.jsonl"));
    await expect(importing()).rejects.toThrow("permission");
    expect(received).toEqual([]);
    renameSync(at("private/export"), at("service/backup.jsonl"));
    await expect(importing()).rejects.toThrow("403");
    expect(received).toContain("Bearer secret");
  });

  test("ignores a local cluster whose state belongs to another user", () => {
    vi.stubEnv("SUDO_UID", "1234");
    onTestFinished(() => void vi.unstubAllEnvs());
    acquireLock(at("service/3"), { router_url: "http://127.0.0.1:1", members: [], log_directory: cwd });
    const found = [SERVICE, 1235, 1234, 0].map((owner) => {
      chownSync(at("service"), owner, owner);
      return localClusters(at("service")).length;
    });
    expect(found).toEqual([0, 0, 1, 1]);
  });

  test("doesn't write an invitation to a service's directory", async () => {
    const machine = { root: cwd, node: process.execPath, run: async () => "" };
    const invited = { name: "coordinator-2", address: "https://127.0.0.2:9443" };
    await expect(inviteHost(machine, { invited, out: at("service/host-2") })).rejects.toThrow(
      "A service could read",
    );
  });

  test("doesn't move files through a service's symlink", () => {
    writeFileSync(at("private/host.json"), "{}");
    symlinkSync(at("private"), at("service/host"));
    expect(troika("hosts move-files service/host").stderr).toContain("doesn't have permission");
  });

  test("doesn't use a compile cache that a service has created", () => {
    const cache = at("private/node-compile-cache-0");
    mkdirSync(cache, { mode: 0o700 });
    for (const owner of [SERVICE, 0]) {
      chownSync(cache, owner, owner);
      expect(troika("--version", { TMPDIR: at("private") }).status).toBe(0);
      expect(readdirSync(cache).length > 0).toBe(owner === 0);
    }
  });
});
