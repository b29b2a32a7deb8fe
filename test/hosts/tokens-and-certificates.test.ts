/** Tests token reloading and certificate expiry warnings on one real host. */

import { spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Agent, fetch } from "undici";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { createIdentity, type Identity } from "../../cli/system/x509.ts";
import { troika } from "../cli/in-process.ts";
import { killOnExit } from "../support/children.ts";
import { copyToMachine } from "../support/machines.ts";
import { step } from "../support/named-step.ts";
import { freePort } from "../support/ports.ts";

const TROIKA = fileURLToPath(new URL("../../cli/troika.js", import.meta.url));
const DAY_MS = 86_400_000;
const root = mkdtempSync(join(tmpdir(), "troika-host-"));
const [variables, hosts] = [join(root, "variables.json"), join(root, "hosts")];
const PATIENT = { timeout: 30_000 };
const tokens: Record<string, string> = {};
let host: string;
let port: number;
let said = "";
let dispatcher: Agent;
let stop = async () => {};

function save(directory: string, name: string, { key, certificate }: Identity): void {
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, `${name}.key`), key);
  writeFileSync(join(directory, `${name}.pem`), certificate);
}

async function serve(): Promise<void> {
  await stop();
  said = "";
  const child = killOnExit(spawn(process.execPath, ["--no-warnings", TROIKA, "serve", host]));
  child.stdout?.on("data", (chunk) => {
    said += chunk;
  });
  stop = async () => {
    child.kill();
    if (child.exitCode === null) await once(child, "exit");
  };
  await vi.waitFor(() => expect(said).toContain("serves clients"), PATIENT);
}

const ask = (path: string, name: string, { headers = {}, ...init }: Record<string, object | string> = {}) =>
  fetch(`https://127.0.0.1:${port}${path}`, {
    ...init,
    dispatcher,
    headers: { authorization: `Bearer ${tokens[name]}`, ...(headers as object) },
  });
const statusFor = async (name: string) => (await ask("/api/v1/session", name, { method: "HEAD" })).status;

beforeAll(async () => {
  for (const name of ["ops", "ci"])
    tokens[name] = JSON.parse(
      (await troika("token", name, "operator", "--file", variables, "--json")).output,
    ).token;
  port = await freePort();
  const name = `coordinator-1=https://127.0.0.1:${await freePort()}`;
  await troika("hosts", "init", hosts, "--variables", variables, "--public-port", `${port}`, "--name", name);
  host = copyToMachine(root, "coordinator-1");
  const issuer = await createIdentity({ name: "public authority", days: 100 });
  save(
    join(host, "tls"),
    "public",
    await createIdentity({ name: "public", hostnames: ["127.0.0.1"], days: 10, issuer }),
  );
  dispatcher = new Agent({ connect: { ca: issuer.certificate } });
  await serve();
});
afterAll(async () => {
  await stop();
  rmSync(root, { recursive: true, force: true });
});

test("the cluster warns when a public certificate is about to expire", async () => {
  const day = new Date(Date.now() + 10 * DAY_MS).toISOString().slice(0, 7);
  const warnings = async () => (await ask("/api/v1/cluster", "ops")).text();
  await expect.poll(warnings, PATIENT).toContain(`tls/public.pem on coordinator-1 expires on ${day}`);
});

async function revokeByFile() {
  const stream = await ask("/events", "ci", { headers: { accept: "text/event-stream" } });
  const { errors } = await troika("token", "ci", "--revoke", "--file", variables);
  expect(errors).toContain(`hosts init hosts --variables ${variables}`);
  expect(await statusFor("ci")).toBe(200);
  await troika("hosts", "init", hosts, "--variables", variables);
  copyToMachine(root, "coordinator-1", "variables.json");
  await expect.poll(() => statusFor("ci"), PATIENT).toBe(401);
  const body = JSON.stringify({ event: { Critical: { Secret: {} } } });
  expect((await ask("/events", "ops", { method: "POST", body })).status).toBe(200);
  expect(await stream.text()).not.toContain("Secret");
  expect(said).not.toContain("restarted");
}

async function damageFile() {
  const file = join(host, "variables.json");
  const whole = readFileSync(file, "utf8");
  for (const [text, reason] of [
    [whole.slice(0, 20), "is not valid JSON"],
    ["{}", "has no tokens"],
  ] as const) {
    writeFileSync(file, text);
    await expect.poll(() => said, PATIENT).toContain(reason);
    expect([await statusFor("ops"), await statusFor("ci")]).toEqual([200, 401]);
  }
  writeFileSync(file, whole);
}

test("a running host reloads the tokens in variables.json", async () => {
  await step(
    "following the printed steps revokes a token and closes its event stream, without a restart",
    revokeByFile,
  );
  await step("a file that is partially written or has no tokens is ignored", damageFile);
});

test("a host warns at startup about expired certificates and missing tokens", async () => {
  expect(said).not.toContain("there are no tokens");
  writeFileSync(join(host, "variables.json"), "{}");
  const now = Date.now() - 20 * DAY_MS;
  save(join(host, "tls"), "public", await createIdentity({ name: "public", days: 10, now }));
  const ending = await createIdentity({ name: "other authority", days: 5 });
  writeFileSync(join(host, "tls", "ca.pem"), ending.certificate, { flag: "a" });
  await serve();
  expect(said).toContain("warning: there are no tokens, so every user and program on this machine");
  expect(said).toMatch(/public\.pem expired on \d{4}-/);
  expect(said).toMatch(/ca\.pem expires on \d{4}-/);
});

test("hosts init renews an expiring CA, and old copies of the CA still validate the new certificates", async () => {
  // Give the CA a different cluster's name, as happens after a restore.
  const old = await createIdentity({ name: "Troika cluster earlier", days: 20 });
  save(join(hosts, "authority"), "ca", old);
  await troika("hosts", "init", hosts);
  copyToMachine(root, "coordinator-1", "tls");
  const read = (name: string) => new X509Certificate(readFileSync(join(host, "tls", name)));
  expect(read("ca.pem").validToDate.getTime()).toBeGreaterThan(read("host.pem").validToDate.getTime());
  const trusted = new X509Certificate(old.certificate);
  expect([read("host.pem").checkIssued(trusted), read("host.pem").verify(trusted.publicKey)]).toEqual([
    true,
    true,
  ]);
});
