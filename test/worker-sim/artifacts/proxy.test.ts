/**
 * Tests downloads through a proxy. The proxy and the bucket both listen on loopback, and the proxy connects
 * only to the bucket.
 */
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import { type AddressInfo, connect, type LookupFunction } from "node:net";
import { text } from "node:stream/consumers";
import { setDefaultCACertificates, type TLSSocket } from "node:tls";
import { afterAll, beforeEach, expect, test } from "vitest";
import { makeCertificate } from "../../../cli/local-cluster/certificate.ts";
import { download } from "../../../worker-sim/artifacts/download.ts";
import { proxyFor, readProxy, tunnelTo } from "../../../worker-sim/artifacts/proxy.ts";

const { signal } = new AbortController();
const { key, certificate } = await makeCertificate(Date.now());
const tunnels: (string | undefined)[] = [];
const bucket = https.createServer({ key, cert: certificate }, ({ headers }, response) =>
  response.end(`from ${headers.host}`),
);
const proxy = http.createServer().on("connect", ({ url, headers }, near) => {
  tunnels.push(url);
  near.on("error", () => {});
  if (headers["proxy-authorization"] !== `Basic ${btoa("ann:p@ss")}`)
    return void near.end("HTTP/1.1 407 No\r\n\r\n");
  near.write("HTTP/1.1 200 OK\r\n\r\n");
  near.pipe(connect(portOf(bucket), "127.0.0.1").on("error", () => {})).pipe(near);
});
for (const server of [bucket, proxy]) await once(server.listen(0, "127.0.0.1"), "listening");
const portOf = (server: http.Server): number => (server.address() as AddressInfo).port;
const host = `localhost:${portOf(bucket)}`;
const HTTPS_PROXY = `http://ann:p%40ss@127.0.0.1:${portOf(proxy)}`;

beforeEach(() => {
  tunnels.length = 0;
  setDefaultCACertificates([certificate]);
});
afterAll(() => {
  for (const server of [bucket, proxy]) server.close();
});

async function get(env: NodeJS.ProcessEnv, hosts = { [host]: {} }): Promise<string> {
  const rules = { hosts, loopback: false, proxy: readProxy(env) };
  return text((await download(`https://${host}/a`, 0, { rules, signal })).chunks);
}

test("an allowed host is reached by name through the proxy, unless it is listed in NO_PROXY", async () => {
  expect(await get({ HTTPS_PROXY })).toBe(`from ${host}`);
  expect(await get({ HTTPS_PROXY, no_proxy: "localhost" })).toBe(`from ${host}`);
  expect(tunnels).toEqual([host]);
});

test("a hostname that resolves to a private address is rejected before contacting the proxy", async () => {
  await expect(get({ HTTPS_PROXY }, {})).rejects.toThrow("private network");
  expect(tunnels).toEqual([]);
});

test("the tunnel uses the validated IP address, while TLS uses the hostname", async () => {
  const lookup: LookupFunction = (_name, _options, done) => done(null, "127.0.0.1", 4);
  const socket = await tunnelTo(new URL(`https://${host}`), {
    proxy: new URL(HTTPS_PROXY),
    lookup,
    signal,
    timeout: 60_000,
  });
  await once(socket, "secureConnect");
  expect([tunnels, (socket as TLSSocket).servername]).toEqual([[`127.0.0.1:${portOf(bucket)}`], "localhost"]);
  socket.destroy();
});

test("a failed proxy login or an untrusted certificate is blamed on the machine", async () => {
  const problem = (words: string) => ({ fault: "machine", message: expect.stringContaining(words) });
  await expect(get({ HTTPS_PROXY: `127.0.0.1:${portOf(proxy)}` })).rejects.toMatchObject(problem("407"));
  setDefaultCACertificates([(await makeCertificate(Date.now())).certificate]);
  await expect(get({ HTTPS_PROXY })).rejects.toMatchObject(problem("NODE_EXTRA_CA_CERTS"));
});

test.each([
  ["*", "a.localhost", true],
  ["x, .LOCALHOST", "a.localhost", true],
  ["*.localhost:443", "a.localhost", true],
  ["localhost:9000", "localhost", false],
  ["host", "localhost", false],
  ["127.0.0.0/8", "127.0.0.1", true],
  ["127.0.0.0/8", "localhost", false],
  ["::1", "[::1]", true],
])("NO_PROXY=%s matches %s: %s", (NO_PROXY, name, has) => {
  expect(proxyFor(new URL(`https://${name}`), readProxy({ HTTPS_PROXY, NO_PROXY })) === undefined).toBe(has);
});
