/**
 * Tests three real hosts and an S3 store behind nginx, both with the configuration in
 * deploy/nginx.conf and with nginx's defaults.
 */

import { type ChildProcess, execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Agent, fetch as fetchWith, WebSocket } from "undici";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { createIdentity } from "../../cli/system/x509.ts";
import { LAUNCHER } from "../../process/installation.ts";
import { processIds, readProcList } from "../../process/proc.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { event, eventually } from "../cluster/harness.ts";
import { hashOfStored, sha256Of } from "../files/support.ts";
import { killGroup, killGroupOnExit, removeOnExit, runOnExit } from "../support/children.ts";
import { machineOf } from "../support/machines.ts";
import { freePort } from "../support/ports.ts";
import { hasS3, type S3Server, startS3 } from "../support/s3.ts";
import { PATIENT_TIMING } from "../support/timing.ts";

vi.setConfig({ testTimeout: 180_000, hookTimeout: 240_000 });

const RESULT_BYTES = 20_000_000;
const NAMES = ["coordinator-1", "coordinator-2", "coordinator-3"];
const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-nginx-")));
const isInstalled = hasS3() && spawnSync("nginx", ["-v"]).error === undefined;
const children = new Map<string, ChildProcess>();
const said = new Map<string, string>();
const urls = { guide: "", defaults: "", buffering: "" };
let env: NodeJS.ProcessEnv;
let dispatcher: Agent;
let s3: S3Server | undefined;
let clientAt: (url: string, retryForMs?: number) => Client;

function start(name: string, command: string, args: readonly string[]): void {
  const child = killGroupOnExit(spawn(command, args, { cwd: root, env, detached: true }));
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (text) => said.set(name, `${said.get(name) ?? ""}${text}`));
  children.set(name, child);
}

async function serve(name: string): Promise<void> {
  said.delete(name);
  start(name, process.execPath, [...LAUNCHER, "serve", machineOf(root, name)]);
  await eventually(`${name} serves`, async () => said.get(name)?.includes("serves clients"), 90_000);
}

async function stopHost(name: string): Promise<void> {
  const child = children.get(name) as ChildProcess;
  children.delete(name);
  child.kill();
  await once(child, "exit");
}

/**
 * Sends one request through the documented nginx configuration, without retries. In the result, `upstream` is
 * the address of the host that passed nginx's readiness check, or `troika` if none did.
 */
async function send(path: string, body?: object) {
  const headers = { authorization: `Bearer ${env.TROIKA_TOKEN}` };
  const write = body && { method: "POST", body: JSON.stringify(body) };
  const response = await fetchWith(urls.guide + path, { dispatcher, headers, ...write });
  const upstream = response.headers.get("x-upstream")?.split(":")[0];
  return { status: response.status, text: await response.text(), upstream };
}

function workerdOf(replica: string): number {
  const isIt = ([program = "", ...args]: readonly string[]) =>
    program.endsWith("workerd") && args.some((word) => word.startsWith(machineOf(root, replica)));
  const pid = processIds().find((each) => isIt(readProcList(each, "cmdline")));
  if (pid === undefined) throw new Error(`${replica} has no workerd`);
  return pid;
}

const smoke = (url: string) =>
  promisify(execFile)(process.execPath, [...LAUNCHER, "smoke", url, "--no-proof"], { env });

async function nginxConfiguration(hostsPort: number): Promise<string> {
  const block = readFileSync(new URL("../../deploy/nginx.conf", import.meta.url), "utf8");
  const [upstream, guide = ""] = block
    .replaceAll(":8443", `:${hostsPort}`)
    .replace("# 127.0.0.2", "127.0.0.2")
    .replaceAll("/etc/nginx/troika/", "")
    .split(/^(?=server )/m);
  // The other servers need their own upstream, because nginx caches TLS sessions there. If the documented
  // server resumed one of their unverified sessions, it would reject a healthy host.
  const plain = `upstream plain { ${NAMES.map((_, at) => `server 127.0.0.${at + 1}:${hostsPort};`).join(" ")} }`;
  const defaults = guide.replace(/client_max_body_size.*/s, "location / { proxy_pass https://plain; } }");
  const buffering = defaults.replace("proxy_pass", "proxy_ignore_headers X-Accel-Buffering; $&");
  const servers: string[] = [];
  for (const [name, server] of Object.entries({ guide, defaults, buffering })) {
    const address = `127.0.0.1:${await freePort()}`;
    Object.assign(urls, { [name]: `https://${address}` });
    servers.push(server.replace("listen 443", `listen ${address}`));
  }
  const directories = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  return `daemon off; pid nginx.pid; user ${userInfo().username}; events {}
    http {
      add_header X-Upstream $proxy_host always;
      ${directories.join(" ")} ${upstream} ${plain} ${servers.join("")}
    }`;
}

beforeAll(async () => {
  if (!isInstalled) return;
  s3 = await startS3();
  const variables = join(root, "variables.json");
  writeFileSync(variables, JSON.stringify({ ...PATIENT_TIMING, ...s3.variables }));
  const { token } = JSON.parse(
    (await troika("token", "ops", "operator", "--file", variables, "--json")).output,
  );
  const [port, peerPort] = [await freePort(), await freePort()];
  const peers = NAMES.flatMap((name, at) => ["--name", `${name}=https://127.0.0.${at + 1}:${peerPort}`]);
  await troika(
    "hosts",
    "init",
    join(root, "hosts"),
    "--variables",
    variables,
    "--public-port",
    `${port}`,
    ...peers,
  );
  const issuer = await createIdentity({ name: "public authority", days: 10 });
  const { key, certificate } = await createIdentity({
    name: "public",
    hostnames: ["127.0.0.1"],
    days: 10,
    issuer,
  });
  // The second host has a public certificate, and the others use the cluster's CA.
  const second = await createIdentity({
    name: "second",
    hostnames: ["queue2.example.com"],
    days: 100,
    issuer,
  });
  const tls = join(machineOf(root, "coordinator-2"), "tls");
  writeFileSync(join(tls, "public.key"), second.key);
  writeFileSync(join(tls, "public.pem"), second.certificate);
  writeFileSync(join(root, "ca.pem"), `${readFileSync(join(tls, "ca.pem"))}\n${issuer.certificate}`);
  const files = { "public.key": key, "public.pem": certificate, "issuer.pem": issuer.certificate };
  for (const [name, text] of Object.entries({ ...files, "nginx.conf": await nginxConfiguration(port) }))
    writeFileSync(join(root, name), text);
  env = { ...process.env, TROIKA_TOKEN: token, NODE_EXTRA_CA_CERTS: join(root, "issuer.pem") };
  dispatcher = new Agent({ connect: { ca: issuer.certificate } });
  const trusting = ((url: string, init: object) => fetchWith(url, { ...init, dispatcher })) as typeof fetch;
  clientAt = (url, retryForMs = 15_000) =>
    createClient({ url, token, fetch: trusting, retry_for_ms: retryForMs });
  await Promise.all(NAMES.map(serve));
  start("nginx", "nginx", ["-p", root, "-c", "nginx.conf", "-e", "stderr"]);
  await eventually("the cluster is ready", () => clientAt(urls.guide).ready(), 60_000);
});
beforeEach(({ skip }) => skip(!isInstalled, "nginx or SeaweedFS is not installed"));
beforeEach(({ onTestFailed }) => onTestFailed(() => console.log(said.get("nginx"))));
afterAll(async () => {
  const running = [...children.values()].filter(({ exitCode }) => exitCode === null);
  for (const child of running) killGroup(child);
  await Promise.all([...running.map((child) => once(child, "exit")), s3?.stop()]);
  rmSync(root, { recursive: true, force: true });
});

test("`troika smoke` fails its upload behind a default nginx, and suggests client_max_body_size", async () => {
  await expect(smoke(urls.defaults)).rejects.toMatchObject({
    code: 1,
    stdout: expect.stringContaining("a new event arrived"),
    stderr: expect.stringMatching(/^troika: file: .*413.*client_max_body_size/m),
  });
});

test("`troika smoke` detects a proxy that buffers events", async () => {
  await expect(smoke(urls.buffering)).rejects.toThrow(/^troika: events: .*proxy_buffering off/m);
});

test("`troika smoke` passes with the documented nginx configuration", async () => {
  expect((await smoke(urls.guide)).stdout).toMatch(/stored, read and deleted\n.* passed /);
});

test("requests reach every host, whether it has a public certificate or not", async () => {
  const reached = new Set<string>();
  const reachOne = async () => [...reached.add(JSON.parse((await send("/health")).text).host)].sort();
  await expect.poll(reachOne, { timeout: 20_000 }).toEqual(NAMES);
});

test("a worker's WebSocket works through nginx", async () => {
  const worker = { worker_id: "socket", boot_id: "1", max_concurrent_tasks: 1, circuits: [] };
  await clientAt(urls.guide).workers.register(worker);
  const url = `${urls.guide.replace("https", "wss")}/api/v1/workers/socket/hints?boot_id=1`;
  const socket = new WebSocket(url, { dispatcher, headers: { authorization: `Bearer ${env.TROIKA_TOKEN}` } });
  onTestFinished(() => socket.close());
  const messages: unknown[] = [];
  socket.addEventListener("open", () => socket.send("ping"));
  socket.addEventListener("message", ({ data }) => messages.push(data));
  await eventually("the ping is answered", async () => messages.includes("pong"));
});

test("tasks with large results complete through nginx, even while the leader's host is frozen", async () => {
  const client = clientAt(urls.guide);
  await client.circuits.put("large", { system: "external" });
  const run = [
    "sh",
    "-c",
    `(cat "$0"; cat /dev/zero) | head -c ${RESULT_BYTES} > "$1"`,
    "{input}",
    "{output}",
  ];
  writeFileSync(join(root, "provers.json"), JSON.stringify({ circuits: { large: { run } } }));
  const flags = ["--circuits", "large", "--provers-file", "provers.json", "--artifacts-dir", "cache"];
  start("pool", process.execPath, [...LAUNCHER, "pool", "--url", urls.guide, ...flags]);
  const stop = new AbortController();
  const { last: after = "" } = await client.events.list({ include: "system", after: "latest" });
  let streamed = "";
  const following = (async () => {
    for await (const { text } of client.events.stream({ include: "system", after, signal: stop.signal }))
      streamed += `${text}\n`;
  })().catch((error) => expect(error).toBe(stop.signal.reason));
  const prove = async (block: number): Promise<void> => {
    const { task_id } = await client.tasks.submit("large", { input: { block } });
    const { proof } = await client.tasks.wait(task_id, { timeout_ms: 120_000 });
    const expected = Buffer.alloc(RESULT_BYTES);
    expected.write(JSON.stringify({ block }));
    expect(await hashOfStored(client, (proof as { file_id: string }).file_id)).toBe(sha256Of(expected));
    const completion = new RegExp(`task\\.completed.*${task_id}`);
    await eventually("the stream has the completion", async () => completion.test(streamed), 90_000);
  };
  await prove(1);

  const leader = await eventually("a leader", async () => (await client.status()).current_leader);
  const silent = workerdOf(String(leader));
  process.kill(silent, "SIGSTOP");
  onTestFinished(runOnExit(() => process.kill(silent, "SIGCONT")));
  // nginx uses round-robin, so one of these three requests goes to the frozen host. All must succeed without
  // a client retry.
  const impatient = clientAt(urls.guide, 0);
  await Promise.all(NAMES.map(() => impatient.service()));
  await prove(2);
  stop.abort();
  await following;
});

// This test comes last, because it leaves the third host without its data.
test("nginx avoids a host that has lost its data, but doesn't mark healthy hosts as down when quorum is lost", async () => {
  await stopHost("coordinator-3");
  rmSync(join(machineOf(root, "coordinator-3"), "storage"), { recursive: true });
  await serve("coordinator-3");
  // Use a body large enough that nginx streams it, and therefore can't retry it on another host.
  const write = () => send("/events", event("Noted", { text: "x".repeat(50_000) }));
  const read = () => send("/api/v1/tasks");
  async function expectAllServed(): Promise<void> {
    // Successful reads don't prove that nginx has recovered from an outage. Until `fail_timeout` expires, it
    // still rotates through all hosts, and the pool's requests may take the bad host's turns.
    for (const address of ["127.0.0.1", "127.0.0.2"])
      await eventually(`nginx considers ${address} ready`, async () => {
        const { status, upstream } = await read();
        return status === 200 && upstream === address;
      });
    // Send only writes first, for longer than `fail_timeout`. This shows that nginx avoids the bad host even
    // when no failed read has marked it as down.
    for (const request of [write, read])
      for (const until = Date.now() + 5_000; Date.now() < until; await sleep(100))
        expect(await request()).toMatchObject({ status: 200 });
  }
  await expectAllServed();

  await stopHost("coordinator-1");
  await eventually("no host is ready", async () => {
    const responses = await Promise.all(NAMES.map(() => send("/readyz")));
    return responses.every(({ status }) => status !== 200);
  });
  for (const _ of NAMES) expect(await send("/livez")).toMatchObject({ status: 200 });
  for (const { status, text } of await Promise.all([write(), write(), read(), read()])) {
    // The error must come from Troika, not nginx. It is a 503, or a 504 if a write timed out at a replica and
    // its outcome is unknown.
    const { code } = JSON.parse(text);
    expect([status, code]).toEqual([code === "commit-outcome-unknown" ? 504 : 503, expect.any(String)]);
  }
  await serve("coordinator-1");
  await expectAllServed();
});
