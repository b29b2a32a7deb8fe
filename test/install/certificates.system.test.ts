/**
 * Tests publicly trusted certificates and restore rehearsals, using real hosts and backups. The "public" CA
 * is a stand-in that none of the processes trust.
 */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { promisify } from "node:util";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { installHost } from "../../cli/install/host.ts";
import { inviteHost } from "../../cli/install/invite.ts";
import type { InstallOptions } from "../../cli/install/options.ts";
import { probe } from "../../cli/system/probe.ts";
import { createIdentity, type Identity } from "../../cli/system/x509.ts";
import { credentialVariables, readCredentials } from "../../cli/tokens/credentials.ts";
import { LAUNCHER } from "../../process/installation.ts";
import { createClient } from "../../src/client/index.ts";
import { circuitFiles } from "../circuits/index.ts";
import { STEP_MS } from "../support/named-step.ts";
import { freePort } from "../support/ports.ts";
import { asRoot } from "./as-root.ts";
import { captureOutput, contentsOf, type FakeMachine, fakeMachine, sudo } from "./fake-machine.ts";

/** A public name that no host listens on. It simulates a DNS name that points to a dead machine. */
const ELSEWHERE = "127.0.0.9";
const SLOW = { timeout: 3 * STEP_MS };
const authorities = getCACertificates("default");
const issuer = await createIdentity({ name: "Public CA", days: 90 });
const publicPort = await freePort(1, 1_000, 1_001);
const localUrl = `https://127.0.0.1:${publicPort}`;

afterAll(() => setDefaultCACertificates(authorities));

const read = (...path: readonly string[]) => readFileSync(join(...path), "utf8");
const install = (machine: FakeMachine, options: InstallOptions = {}) =>
  captureOutput(() => installHost(machine, options));
const issue = (name: string, now = Date.now()) =>
  createIdentity({ name, hostnames: [name], days: 90, issuer, now });
const backUp = (machine: FakeMachine) => machine.run("systemctl", "restart", "troika-backup.service");

function clientOf({ paths }: FakeMachine) {
  const { url, token } = readCredentials(paths.admin);
  return createClient({ url, token });
}

function newMachine(): FakeMachine {
  const machine = fakeMachine();
  onTestFinished(() => machine.remove());
  return machine;
}

async function newServer(name: string): Promise<FakeMachine> {
  const server = newMachine();
  await install(server, { publicName: [name], publicPort, backupTo: server.disk });
  return server;
}

function place({ paths }: FakeMachine, { key, certificate }: Identity): void {
  writeFileSync(join(paths.host, "tls/public.key"), key);
  writeFileSync(join(paths.host, "tls/public.pem"), certificate);
}

test(
  "local commands and backups connect to their own host, even if its certificate's name resolves to another host",
  SLOW,
  async () => {
    const [first, second] = [await newServer("127.0.0.1"), newMachine()];
    const out = join(second.root, "invitation");
    const invited = { name: "coordinator-2", address: `https://127.0.0.2:${publicPort + 1_000}` };
    await captureOutput(() => inviteHost(first, { invited, out }));
    await install(second, { directory: out, backupTo: second.disk });
    const tokens = read(second.paths.variables);
    place(second, await issue("127.0.0.1"));
    // Simulate release 0.9.0, which wrote the certificate's public name into these credentials as the URL.
    for (const directory of [second.paths.admin, second.paths.job])
      writeFileSync(join(directory, "url"), localUrl);
    await expect(install(second)).rejects.toThrow("doesn't cover 127.0.0.2,");
    const output = await install(second, { force: true });
    expect(await sudo(second, "token", "--list")).toContain("admin-coordinator-2");
    await backUp(second);
    expect(read(second.paths.variables)).toBe(tokens);
    expect(output).toContain(`doesn't cover https://127.0.0.2:${publicPort}`);
  },
);

test(
  "a failed certificate renewal doesn't break the server, its CLI commands or its backups",
  SLOW,
  async () => {
    const server = await newServer(ELSEWHERE);
    const [current, next] = [await issue(ELSEWHERE), await issue(ELSEWHERE)];
    // Some editors add a byte order mark and CRLF.
    place(server, { ...current, key: `\uFEFF${current.key.replaceAll("\n", "\r\n")}` });
    expect.soft(await install(server)).toMatch(/warning: clients may reject public.pem.*full chain/);
    const mistakes: readonly (readonly [Identity, string])[] = [
      [{ ...next, key: current.key }, "public.key doesn't match"],
      [
        { ...next, certificate: next.certificate + issuer.certificate.slice(0, 200) },
        "public.pem is truncated",
      ],
      [{ ...next, certificate: "" }, "public.pem is truncated"],
      [await issue(ELSEWHERE, Date.UTC(2020, 0)), "expired on 2020"],
      [await issue("www.example.com"), `doesn't cover ${ELSEWHERE}`],
      [{ ...next, key: "" }, "public.key isn't"],
    ];
    for (const [files, reason] of mistakes) {
      place(server, files);
      await expect(install(server)).rejects.toThrow(reason);
    }
    rmSync(join(server.paths.host, "tls/public.key"));
    await expect(install(server)).rejects.toThrow("public.key is missing");
    expect((await probe(localUrl)).shows(current.certificate)).toBe(true);
    await backUp(server);
    expect(JSON.parse(read(server.disk, "server.json")).tls["public.pem"]).toBe(current.certificate);

    place(server, next);
    await expect(install(server, { publicPort: publicPort + 1_000 })).rejects.toThrow("in use");
    // Simulate a reboot after the new certificate is in place but before the installer has been rerun.
    await server.run("systemctl", "restart", "troika.service");
    await expect
      .poll(async () => (await probe(localUrl)).shows(next.certificate), { timeout: STEP_MS })
      .toBe(true);
    await sudo(server, "tasks");
    writeFileSync(server.paths.variables, "{");
    expect(await sudo(server, "cluster")).toContain("warning: clients may be unable to use");
  },
);

test("pool --try and smoke use root's credentials, but a real pool doesn't", SLOW, async () => {
  const server = newMachine();
  await install(server, { publicName: [ELSEWHERE], publicPort });
  place(server, await issue(ELSEWHERE));
  await install(server);
  const { wasm, zkey } = circuitFiles("mul");
  await asRoot(server, "circuits", "add", "mul", "--wasm", wasm, "--zkey", zkey);
  const { task_id } = JSON.parse(
    await asRoot(server, "submit", "mul", '{"p":2,"s":3}', "--no-wait", "--json"),
  );

  await expect.soft(asRoot(server, "pool", "--try", task_id)).resolves.toContain("The proof is valid");
  await expect.soft(asRoot(server, "smoke", "--no-proof")).resolves.toContain("passed");
  // A script may also name root's credentials explicitly.
  const { TROIKA_URL = "", TROIKA_TOKEN_FILE = "" } = credentialVariables(server.paths.admin);
  const flags = ["--url", TROIKA_URL, "--token-file", TROIKA_TOKEN_FILE];
  await expect.soft(asRoot(server, "pool", "--try", task_id, ...flags)).resolves.toContain("is valid");
  await expect.soft(sudo(server, "smoke", TROIKA_URL, "--no-proof")).resolves.toContain("passed");

  await expect(asRoot(server, "pool", "--concurrency", "1")).rejects.toThrow("Another address");
});

test("root's token isn't sent to another program at the host's address", SLOW, async () => {
  const server = newMachine();
  await install(server, { publicName: [ELSEWHERE], publicPort });
  await server.stop("troika.service");
  const { key, certificate } = await issue("127.0.0.1");
  const requests: unknown[] = [];
  // The host's real certificate is public, so another server can include it in its chain.
  const cert = certificate + read(server.paths.host, "tls/host.pem");
  const other = createServer({ key, cert }, ({ url }, response) => response.end(`${requests.push(url)}`));
  await once(other.listen(publicPort, "127.0.0.1"), "listening");
  onTestFinished(() => other.close().closeAllConnections());
  await expect(sudo(server, "cluster")).rejects.toThrow("isn't this host's");
  expect(requests).toEqual([]);
});

test(
  "a server with a public certificate can be restored before its DNS name points to the new machine",
  SLOW,
  async () => {
    const [old, restored, identity] = [await newServer(ELSEWHERE), newMachine(), await issue(ELSEWHERE)];
    place(old, identity);
    await backUp(old);
    await old.stop("troika.service");
    cpSync(old.disk, restored.disk, { recursive: true });
    const options = { restore: restored.disk, backupTo: restored.disk };
    await install(restored, options);
    await install(restored, options);
    expect((await probe(localUrl)).shows(identity.certificate)).toBe(true);
    expect(await sudo(restored, "cluster", "--check")).toContain(
      `warning: clients may be unable to use https://${ELSEWHERE}:${publicPort}: it doesn't respond (ECONNREFUSED)`,
    );
    await expect(install(restored, { restore: restored.disk, rehearsal: true })).rejects.toThrow(
      "isn't a rehearsal",
    );
  },
);

test(
  "a restore rehearsal runs alongside production, but can't use production's bucket or write to its backups",
  SLOW,
  async () => {
    const [production, spare] = [await newServer("127.0.0.1"), newMachine()];
    const { disk } = spare;
    cpSync(production.disk, disk, { recursive: true });
    const bucket = {
      S3_URL: `http://${ELSEWHERE}:${publicPort}/proofs`,
      S3_ACCESS_KEY_ID: "id",
      S3_SECRET_ACCESS_KEY: "key",
    };
    const { sha256: _, ...saved } = JSON.parse(read(disk, "server.json"));
    writeFileSync(
      join(disk, "server.json"),
      JSON.stringify({ ...saved, variables: { ...saved.variables, ...bucket } }),
    );
    const variables = join(spare.root, "bucket.json");
    writeFileSync(variables, JSON.stringify(bucket));
    const before = contentsOf(disk);
    const rehearsal = { restore: disk, rehearsal: true, publicPort: publicPort + 1 };
    const output = await install(spare, rehearsal);
    const checked = await sudo(spare, "cluster", "--check");
    expect.soft(checked).toContain(`https://localhost:${publicPort + 1} leads to coordinator-1`);
    expect.soft(checked).not.toContain("old cluster");
    expect(output).toContain(`https://localhost:${publicPort + 1}/dashboard`);
    expect(output).not.toMatch(/TROIKA_URL|--backup-to/);

    // Without --rehearsal, production counts as the old cluster.
    const heir = newMachine();
    await install(heir, { restore: disk, publicName: ["localhost"], publicPort: await freePort(1_000) });
    await expect
      .poll(async () => (await clientOf(heir).overview()).warnings, { timeout: STEP_MS })
      .toContainEqual(
        expect.stringMatching(`old cluster.* ${localUrl}\\..*troika export.*systemctl disable`),
      );
    expect(await clientOf(heir).metrics()).toContain('troika_old_hosts_serving{node="coordinator-1"} 1');
    expect(await clientOf(spare).metrics()).toContain('troika_old_hosts_serving{node="coordinator-1"} 0');
    await heir.stop("troika.service");

    // Stop production, because these safeguards must work even if the spare machine can't reach it.
    await production.stop("troika.service");
    for (const [machine, options] of [
      [newMachine(), rehearsal],
      [spare, {}],
    ] as const) {
      await expect(install(machine, { ...options, backupTo: disk })).rejects.toThrow("can't use --backup-to");
      await expect(install(machine, { ...options, publicName: ["127.0.0.1"] })).rejects.toThrow(
        "production's names",
      );
      await expect(install(machine, { ...options, variables })).rejects.toThrow("production's bucket");
      await expect(install(machine, { ...rehearsal, reuseBucket: true })).rejects.toThrow(
        "can't use --reuse-bucket",
      );
    }
    await expect(install(spare, { restore: disk })).rejects.toThrow("is a rehearsal");
    await expect(sudo(spare, "backup", disk)).rejects.toThrow("is a rehearsal");
    // Production's tokens also work on the rehearsal server, so another machine could try to back it up. That
    // must fail too.
    const env = { ...credentialVariables(production.paths.job), TROIKA_URL: read(spare.paths.admin, "url") };
    await expect(
      promisify(execFile)(process.execPath, [...LAUNCHER, "backup", disk], { env }),
    ).rejects.toThrow("is a rehearsal");
    expect(contentsOf(disk)).toEqual(before);
  },
);
