/**
 * Checks that real connection failures produce helpful messages instead of raw OpenSSL or operating system
 * errors.
 */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { makeCertificate } from "../../cli/local-cluster/certificate.ts";
import { createClient } from "../../src/client/index.ts";
import { errorOf, respondWith, scriptedServer } from "./scripted-server.ts";

async function listening(server: Server): Promise<string> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function tlsServer(): Promise<string> {
  const { key, certificate } = await makeCertificate(Date.now());
  return listening(createTlsServer({ key, cert: certificate }));
}

const messageFor = async (url: string): Promise<string> =>
  (await errorOf(createClient({ url, token: "t", retry_for_ms: 0 }).service())).message;

test("suggests http:// for a server without TLS", async () => {
  const { url } = await scriptedServer(respondWith(200));
  const message = await messageFor(url.replace("http", "https"));
  expect(message).toContain(`use ${url}`);
  expect(message).not.toContain("SSL routines");
});

test("suggests https:// for a server with TLS", async () => {
  const host = await tlsServer();
  expect(await messageFor(`http://${host}`)).toContain(`use https://${host}`);
});

test("suggests checking the port if the server doesn't speak HTTP", async () => {
  const host = await listening(createServer((socket) => socket.once("data", () => socket.end("SSH-2\r\n"))));
  expect(await messageFor(`http://${host}`)).toContain("Check the port");
});

test("reports a missing scheme, even for a client with a token", async () => {
  expect(await messageFor(await tlsServer())).toContain("http:// or https://");
});

test("distinguishes a NODE_EXTRA_CA_CERTS that was set too late from one with the wrong CA", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika ca "));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const ca = join(directory, "ca.pem");
  writeFileSync(ca, (await makeCertificate(Date.now())).certificate);
  const script = `process.env.NODE_EXTRA_CA_CERTS = ${JSON.stringify(ca)};
    const { reasonOf } = await import("./src/client/errors.ts");
    console.log(reasonOf({ cause: { code: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" } }));`;
  const advice = async (env: NodeJS.ProcessEnv): Promise<string> =>
    (await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script], { env })).stdout;
  expect(await advice({})).toMatch(/only at startup.*\.env/);
  expect(await advice({ NODE_EXTRA_CA_CERTS: ca })).toContain("doesn't contain that CA");
});
