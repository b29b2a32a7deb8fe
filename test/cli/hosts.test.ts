/** Tests the files that `troika hosts init` writes, what a rerun preserves, and its input validation. */
import { execFileSync, spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, openSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { readSettings, readVariables } from "../../cli/host-settings/settings.ts";
import { listeningAt, writeConfiguration } from "../../cli/server/host-process.ts";
import { makeToken } from "../../cli/tokens/file-tokens.ts";
import { memberAddition } from "../../src/api/members.ts";
import { troika } from "./in-process.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const TROIKA = join(ROOT, "cli", "troika.js");
const NAMES = ["coordinator-1", "coordinator-2", "coordinator-3"];

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "troika-init-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** Runs `hosts init`, and returns its warnings. */
async function hostsInit(...args: readonly string[]): Promise<string> {
  return (await troika("hosts", "init", join(directory, "hosts"), ...args)).errors;
}

async function init(addressOf: (nth: number) => string, ...more: readonly string[]): Promise<string> {
  return hostsInit(...NAMES.flatMap((name, at) => ["--name", `${name}=${addressOf(at + 1)}`]), ...more);
}

const host = (name: string) => join(directory, "hosts", name);
const certificateOf = (name: string) =>
  new X509Certificate(readFileSync(join(host(name), "tls", "host.pem")));

async function tokensFile(): Promise<string> {
  const file = join(directory, "variables.json");
  await makeToken({ name: "ops", role: "operator", file, json: true });
  return file;
}

describe("hosts init", () => {
  test("gives each pair of hosts a unique key, and each host a certificate for its address", async () => {
    await init((nth) => `https://10.0.0.${nth}:9443`, "--variables", await tokensFile());
    const keys = NAMES.map((name) => readSettings(host(name)).keys);
    for (const [at, name] of NAMES.entries()) {
      for (const [other, peer] of NAMES.entries()) expect(keys[at]?.[peer]).toBe(keys[other]?.[name]);
      expect(certificateOf(name).checkIP(`10.0.0.${at + 1}`)).toBeDefined();
      expect(statSync(join(host(name), "host.json")).mode & 0o077).toBe(0);
    }
    expect(new Set(keys.flatMap((own) => NAMES.map((name) => own[name]))).size).toBe(6);
    // Each host also has a key for a host that may be added later.
    expect(new Set(keys.map((own) => own["coordinator-4"])).size).toBe(3);
  });

  test("makes Git ignore the host keys and the CA key", async () => {
    await init((nth) => `http://127.0.0.${nth}:9443`);
    execFileSync("git", ["init", "-q"], { cwd: directory });
    const seen = execFileSync("git", ["status", "--porcelain"], { cwd: directory, encoding: "utf8" });
    expect(seen).toBe("");
  });

  test("keeps keys and tokens when rerun with new addresses", async () => {
    await init((nth) => `https://10.0.0.${nth}:9443`, "--variables", await tokensFile());
    const before = readSettings(host("coordinator-1"));
    await init((nth) => `https://10.0.1.${nth}:9443`);
    const after = readSettings(host("coordinator-1"));
    expect(after.keys).toEqual(before.keys);
    expect(after.peers["coordinator-3"]).toBe("https://10.0.1.3:9443");
    expect(certificateOf("coordinator-3").checkIP("10.0.1.3")).toBeDefined();
    expect(readVariables(join(host("coordinator-1"), "variables.json")).TROIKA_TOKENS).toContain('"ops"');
  });

  test("keeps the other hosts and the cluster ID when rerun for one host", async () => {
    const settings = ["--cluster-id", "prod", "--public-port", "443"];
    await init((nth) => `https://10.0.0.${nth}:9443`, "--variables", await tokensFile(), ...settings);
    await hostsInit("--name", "coordinator-1=https://10.0.1.1:9443");
    for (const name of NAMES)
      expect(readSettings(host(name))).toMatchObject({
        cluster_id: "prod",
        public: expect.stringMatching(/:443$/),
        peers: {
          "coordinator-1": "https://10.0.1.1:9443",
          "coordinator-2": "https://10.0.0.2:9443",
          "coordinator-3": "https://10.0.0.3:9443",
        },
      });
    await expect(hostsInit("--cluster-id", "test")).rejects.toThrow(/belong to the cluster prod/);
  });

  test("requires TLS and tokens for non-loopback addresses", async () => {
    await expect(init((nth) => `http://10.0.0.${nth}:9443`)).rejects.toThrow(/must begin with https/);
    await expect(init((nth) => `https://10.0.0.${nth}:9443`)).rejects.toThrow(/needs an operator token/);
    await init((nth) => `http://127.0.0.${nth}:9443`);
  });

  test("warns that hosts without tokens serve everyone on this machine", async () => {
    expect(await init((nth) => `https://127.0.0.${nth}:9443`)).toMatch(
      /^warning: there are no tokens, so every user/,
    );
    expect(await hostsInit("--variables", await tokensFile())).toBe("");
    expect(await hostsInit()).toBe("");
  });

  test("keeps the CA that pools trust but locks out old hosts, when following the manual's restore steps", async () => {
    await init((nth) => `https://10.0.0.${nth}:9443`, "--variables", await tokensFile());
    const trusted = new X509Certificate(readFileSync(join(host("authority"), "ca.pem")));
    const old = readSettings(host("coordinator-1"));
    const manual = readFileSync(join(ROOT, "docs/disaster.md"), "utf8");
    const [steps] = /today=\$\(date[^`]+/.exec(manual) ?? [];
    execFileSync("sh", ["-ec", `troika() { "$NODE" "$TROIKA" "$@"; }\n${steps}`], {
      cwd: directory,
      env: { ...process.env, NODE: process.execPath, TROIKA },
    });
    for (const name of NAMES) {
      const certificate = certificateOf(name);
      expect([certificate.checkIssued(trusted), certificate.verify(trusted.publicKey)]).toEqual([true, true]);
      const { cluster_id, keys } = readSettings(host(name));
      expect(cluster_id).toMatch(/^restored-\d{8}-\d{4}$/);
      expect(keys["coordinator-1"]).not.toBe(old.keys[name]);
    }
  });

  test("rejects invalid addresses, ports, names and settings", async () => {
    await expect(init(() => "https://127.0.0.1:9443")).rejects.toThrow(/same address/);
    await expect(init((nth) => `https://127.0.0.${nth}:99443`)).rejects.toThrow(/such as coordinator-1=/);
    const good = (nth: number) => `https://127.0.0.${nth}:9443`;
    await expect(init(good, "--from", "troika")).rejects.toThrow(
      /--from is "troika", but it must be a URL, such as https:/,
    );
    await expect(init(good, "--name", "coordinator-1=https://127.0.0.9:9443")).rejects.toThrow(
      /coordinator-1 twice/,
    );
    await expect(init((nth) => `https://127.0.0.${nth}:8443`)).rejects.toThrow(
      /uses the port for clients, 8443/,
    );
    await expect(init((nth) => `https://127.0.0.${nth}:9443`, "--cluster-id", "a b")).rejects.toThrow(
      /CLUSTER_ID is "a b"/,
    );
    const file = join(directory, "wrong.json");
    writeFileSync(file, '{"LEASE_MS":"soon"}');
    await expect(init((nth) => `https://127.0.0.${nth}:9443`, "--variables", file)).rejects.toThrow(
      /LEASE_MS is "soon"/,
    );
  });

  test("reports a setting whose value isn't quoted", async () => {
    const file = join(directory, "wrong.json");
    writeFileSync(file, '{"PROFILE":"geo","LEASE_MS":30000}');
    await expect(init((nth) => `https://127.0.0.${nth}:9443`, "--variables", file)).rejects.toThrow(
      /wrong\.json, the value of LEASE_MS must be a string in double quotes/,
    );
  });

  test("explains that replicas have fixed names", async () => {
    await expect(hostsInit("--name", "prod-2=https://prod-2.example.com:9443")).rejects.toThrow(
      /"prod-2" is not a valid replica name.*--name coordinator-1=https:\/\/prod-2\.example\.com:9443/,
    );
    await expect(hostsInit("--name", "coordinator-04=https://127.0.0.4:9443")).rejects.toThrow(
      "not a valid replica name",
    );
  });
});

test("redirecting a new token to a file makes the file readable only by its owner", () => {
  const file = join(directory, "token");
  const args = [TROIKA, "token", "ops", "operator", "--file", join(directory, "variables.json")];
  const { status } = spawnSync(process.execPath, args, {
    stdio: ["ignore", openSync(file, "w", 0o644), "pipe"],
  });
  expect([status, readFileSync(file, "utf8").length, statSync(file).mode & 0o777]).toEqual([0, 44, 0o600]);
});

test("the repository's .gitignore covers every secret file that the guides tell users to create", async () => {
  const guides = ["reference/hosts", "operations", "disaster", "deploy"].map((name) =>
    readFileSync(join(ROOT, "docs", `${name}.md`), "utf8"),
  );
  const written = guides.flatMap((text) =>
    Array.from(
      text.matchAll(/ > (?!\.gitignore)([\w.]+)\)?$|(?:--file|(?:--|troika) export) ([\w.]+\.jsonl?)/gm),
      ([, output, file]) => output ?? file ?? "",
    ),
  );
  const files = [...new Set([...written, "hosts/authority/ca.key"])].toSorted();
  expect(files).toEqual(expect.arrayContaining(["backup.jsonl", "token", "variables.json"]));
  execFileSync("git", ["init", "-q"], { cwd: directory });
  writeFileSync(join(directory, ".gitignore"), readFileSync(join(ROOT, ".gitignore")));
  const options = { cwd: directory, input: files.join("\n"), encoding: "utf8" } as const;
  const { stdout } = spawnSync("git", ["check-ignore", "--no-index", "--stdin"], options);
  expect(stdout.trimEnd().split("\n")).toEqual(files);
});

test("a host refuses to start if a remote peer's address doesn't use TLS", async () => {
  await init((nth) => `http://127.0.0.${nth}:9443`);
  const path = join(host("coordinator-1"), "host.json");
  writeFileSync(path, readFileSync(path, "utf8").replaceAll("127.0.0.2", "10.0.0.2"));
  expect(() => readSettings(host("coordinator-1"))).toThrow(/must begin with https/);
});

test("a host's router receives the public address, which determines whether tokens are required", async () => {
  await init((nth) => `https://127.0.0.${nth}:9443`);
  const own = host("coordinator-1");
  const settings = { ...readSettings(own), public: "https://10.0.0.1:8443" };
  const file = writeConfiguration({ directory: own, settings, worker: own, wasm: [], variables: {} });
  expect(readFileSync(file, "utf8")).toContain('name = "HOST_URL", text = "https://10.0.0.1:8443"');
});

test("serve explains what is wrong with a path that isn't a host's directory", async () => {
  await init((nth) => `http://127.0.0.${nth}:9443`);
  await expect(troika("serve", join(directory, "hosts"))).rejects.toThrow(
    `such as ${host("coordinator-1")}.`,
  );
  await expect(troika("serve", host("coordinator-9"))).rejects.toThrow("doesn't exist");
  await expect(troika("serve", host("authority"))).rejects.toThrow("has no host.json");
  await expect(troika("serve", host("coordinator-1/host.json"))).rejects.toThrow("is a file");
});

test("a host binds to its IP address, to all interfaces for a DNS name, or to loopback for localhost", () => {
  expect(listeningAt("https://10.0.0.1:9443")).toEqual({ host: "10.0.0.1", port: 9443 });
  expect(listeningAt("https://one.example.com")).toEqual({ host: "*", port: 443 });
  expect(listeningAt("https://localhost:9443")).toEqual({ host: "localhost", port: 9443 });
});

test("a new member's address must use TLS unless it is loopback, because peer requests carry a key", () => {
  const accepts = (address: string) =>
    memberAddition.safeParse({ node_id: "coordinator-4", address }).success;
  expect(["https://10.0.0.4:9443", "http://127.0.0.4:9443", "REPLICA_4"].filter(accepts)).toHaveLength(3);
  expect(["http://10.0.0.4:9443", "http://127.0.0.1.example.com", "TROIKA_TOKENS"].filter(accepts)).toEqual(
    [],
  );
});
