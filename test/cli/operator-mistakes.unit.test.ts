/** Checks that common operator mistakes produce specific advice. These tests run no cluster. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkServerIdentity, getCACertificates, setDefaultCACertificates } from "node:tls";
import { gzipSync } from "node:zlib";
import { afterAll, afterEach, expect, onTestFinished, test, vi } from "vitest";
import { withExport } from "../../cli/backup/opened-backup.ts";
import { asProblem } from "../../cli/connection/errors.ts";
import { requireRunning } from "../../cli/connection/running.ts";
import { readVariables } from "../../cli/host-settings/settings.ts";
import { readServerBackup } from "../../cli/install/server-backup.ts";
import { acceptedSession } from "../../cli/install/session.ts";
import { makeCertificate } from "../../cli/local-cluster/certificate.ts";
import { pathsIn } from "../../cli/system/paths.ts";
import { randomToken, readTokens } from "../../cli/tokens/secrets-file.ts";
import { rightsOf } from "../../cli/tokens/token-options.ts";
import { parseJsonText } from "../../src/api/json-file.ts";
import { ClientError, reasonOf } from "../../src/client/errors.ts";
import { metricsAdvice, serveMetrics } from "../../worker-sim/pool/metrics.ts";
import { respondWith, respondWithError, scriptedServer } from "../client/scripted-server.ts";
import { troika } from "./in-process.ts";

const root = mkdtempSync(join(tmpdir(), "troika mistakes "));
const file = join(root, "backup.jsonl");
writeFileSync(file, "");
afterAll(() => rmSync(root, { recursive: true }));
afterEach(() => vi.unstubAllEnvs());

const messageFor = (code: ClientError["code"]): string =>
  String(asProblem(new ClientError({ code, status: 400, message: "rejected", retryable: false })));

test("on an installed host, the error suggests sudo and systemctl instead of starting a local cluster", () => {
  const paths = pathsIn(root);
  const find = () => requireRunning(join(root, "state"), undefined, paths);
  expect(find).toThrow("Start one");
  mkdirSync(paths.units, { recursive: true });
  writeFileSync(join(paths.units, "troika.service"), "");
  expect(find).toThrow(/sudo troika.*systemctl/s);
});

test("a path in TROIKA_TOKEN causes a hint about TROIKA_TOKEN_FILE, without printing the value", () => {
  vi.stubEnv("TROIKA_TOKEN_FILE", undefined);
  vi.stubEnv("TROIKA_TOKEN", "secret");
  expect(messageFor("unauthorized")).not.toContain("TROIKA_TOKEN_FILE");
  vi.stubEnv("TROIKA_TOKEN", file);
  expect(messageFor("unauthorized")).toContain("TROIKA_TOKEN_FILE");
  expect(messageFor("unauthorized")).not.toContain(file);
});

test("importing into a non-empty cluster points to the restore guide", () => {
  expect(messageFor("group-not-empty")).toContain("docs/disaster.md");
});

test("passing a file instead of a backup directory gives a helpful error", async () => {
  expect(() => readServerBackup(file)).toThrow("is a file");
  await expect(troika("backup", "--verify", file)).rejects.toThrow("is a file");
});

test.each([
  ["10.1.2.3", "10.1.2.3:9443"],
  ["b.example.com:7000", "b.example.com:7000"],
])("the error for the host address %s suggests the full URL", async (typed, complete) => {
  const invite = troika("hosts", "invite", `coordinator-3=${typed}`, "--out", join(root, "out"));
  await expect(invite).rejects.toThrow(`coordinator-3=https://${complete}.`);
});

test.each(["KEY=secret", "# A comment\r\nexport KEY=secret", 'key = "secret"'])(
  "%j fails with a hint to write JSON instead of variable assignments",
  (text) => {
    expect(() => parseJsonText(text)).toThrow('{"NAME": "value"}');
    expect(() => parseJsonText(text)).not.toThrow("secret");
  },
);

test("the error for a certificate that doesn't cover the IP address lists its DNS names", async () => {
  const { certificate } = await makeCertificate(Date.now());
  const cause = checkServerIdentity("10.1.2.3", new X509Certificate(certificate).toLegacyObject());
  expect(reasonOf({ cause })).toContain("localhost");
});

test("revoking an unknown token is reported as a definite failure", async () => {
  const { url } = await scriptedServer(
    respondWith(200, { items: [], unchecked_hosts: [] }),
    respondWithError(404, "token-unknown", false),
  );
  const message = await troika("token", "gpu1", "--revoke", "--url", url).catch(String);
  expect(message).toContain("token --list");
  expect(message).not.toContain("may not");
});

test("for an unknown CA, the installer suggests ca.pem, because services don't inherit the shell's environment", async () => {
  const { key, certificate } = await makeCertificate(Date.now());
  const server = createServer({ key, cert: certificate }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const session = acceptedSession({ url, token: "t", authority: undefined });
  await expect(session).rejects.toThrow("ca.pem in the token directory");
}, 30_000);

test("an installer's connection check trusts the same CAs as the service", async () => {
  const { key, certificate } = await makeCertificate(Date.now());
  const server = createServer({ key, cert: certificate }, (_, response) => {
    response
      .writeHead(200, { "content-type": "application/json", connection: "close" })
      .end('{"request_id":"1","token":"gpu","role":"prover"}');
  }).listen(0, "127.0.0.1");
  const original = getCACertificates("default");
  onTestFinished(() => {
    server.close();
    setDefaultCACertificates(original);
  });
  await once(server, "listening");
  // This has the same effect as NODE_EXTRA_CA_CERTS in the installer's shell.
  setDefaultCACertificates([...original, certificate]);
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await expect(acceptedSession({ url, token: "t", authority: undefined })).rejects.toThrow("unknown CA");
  expect(await acceptedSession({ url, token: "t", authority: certificate })).toMatchObject({ token: "gpu" });
  expect(await acceptedSession({ url, token: "t", authority: undefined }, [certificate])).toMatchObject({
    token: "gpu",
  });
}, 30_000);

test.each([
  [["pause", "merkle"], "Did you mean `circuits pause`?"],
  [["remove", "x"], "`circuits remove` or `cluster remove`"],
  [["token", "revoke", "gpu"], "token gpu --revoke"],
  [["backup", "saved", "--keep", "30d"], "number of days"],
  [["cluster", "add", "coordinator-2=https://127.0.0.1:1"], "coordinator-2 --address https://127.0.0.1:1"],
  [
    ["cluster", "grow", "--name", "coordinator-2=https://127.0.0.1:1,coordinator-3=https://127.0.0.1:2"],
    "Repeat --name",
  ],
  [["export", "."], "such as export.jsonl"],
])(
  "the error for %j shows the correct usage",
  async (words, advice) => {
    vi.stubEnv("TROIKA_URL", (await scriptedServer(respondWithError(400, "invalid-request", false))).url);
    await expect(troika(...words)).rejects.toThrow(advice);
  },
  30_000,
);

test("if a rotated token's existing circuit restriction conflicts with its new role, the error says how to lift it", () => {
  const old = { role: "prover", circuits: ["age"] } as const;
  const rotate = () =>
    rightsOf({ name: "gpu", role: "operator", rotate: true, json: false }, old, "The cluster");
  expect(rotate).toThrow(/gpu is limited to age.*--circuits '\*'/);
});

test("a compressed export isn't treated as a damaged one", async () => {
  const compressed = join(root, "export.jsonl.gz");
  writeFileSync(compressed, gzipSync("{}"));
  await expect(withExport(compressed, async () => {})).rejects.toThrow(/Decompress it first\.$/);
});

test("a pool that can't serve metrics names the setting to change", async () => {
  const listen = (port: number) =>
    serveMetrics(
      { port, host: "127.0.0.1" },
      async () => "",
      () => true,
    );
  expect(await listen(await listen(0)).catch(metricsAdvice)).toMatch(/in use.*METRICS_PORT/);
  expect(metricsAdvice({ code: "ENOTFOUND" })).toContain("METRICS_HOST");
});

test("nested settings and non-string values produce different errors", () => {
  const path = join(root, "nested.json");
  writeFileSync(path, '{"vars":{"TENANTS":"separate"}}');
  expect(() => readVariables(path)).toThrow(/"vars".*top level/);
  writeFileSync(path, '{"LOCATION_HINTS":["weur"],"LEASE_MS":null}');
  expect(() => readVariables(path)).toThrow("must be a string");
});

test("passing a token file as the secrets file gives a helpful error without printing the token", () => {
  const [path, token] = [join(root, "token"), randomToken()];
  writeFileSync(path, `${token}\r\n`);
  expect(() => readTokens(path)).toThrow(/single token.*variables\.json/);
  expect(() => readTokens(path)).not.toThrow(token);
});

test("passing a backup's parent directory suggests the latest backup in it", async () => {
  const parent = join(root, "generations");
  for (const name of ["0000001", "0000002"]) {
    mkdirSync(join(parent, name), { recursive: true });
    writeFileSync(join(parent, name, "backup.jsonl"), "");
  }
  expect(() => readServerBackup(parent)).toThrow(join(parent, "0000002"));
  await expect(troika("backup", "--verify", parent)).rejects.toThrow(join(parent, "0000002"));
  expect(() => readServerBackup(join(root, "absent"))).toThrow("mounted");
});

test("the advice for a binary export file depends on its content, not its name", async () => {
  const path = join(root, "binary");
  writeFileSync(path, gzipSync("{}"));
  await expect(withExport(path, async () => {})).rejects.toThrow(/Decompress it first\.$/);
  writeFileSync(path, Buffer.from([0x7b, 0xc0, 0xc0, 0x7d]));
  await expect(withExport(path, async () => {})).rejects.toThrow(/text\. Use an intact copy/);
});

test("an unreadable NODE_EXTRA_CA_CERTS is reported as the cause of an unknown CA", async () => {
  const { key, certificate } = await makeCertificate(Date.now());
  const server = createServer({ key, cert: certificate }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const path of [root, join(root, "absent.pem"), file]) {
    vi.stubEnv("NODE_EXTRA_CA_CERTS", path);
    const message = await troika("cluster", "finalize", "--url", url).catch(String);
    expect(message).toContain(path);
    expect(message).not.toMatch(/at startup|taken effect/);
  }
}, 30_000);
