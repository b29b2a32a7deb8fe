/** Checks that a pool doesn't download from private addresses, regardless of who registered the circuit. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { download } from "../../../worker-sim/artifacts/download.ts";
import { type AllowedHosts, isPublicAddress, routeTo } from "../../../worker-sim/artifacts/hosts.ts";
import { type FileServer, startFileServer } from "./file-server.ts";

let server: FileServer;
beforeAll(async () => {
  server = await startFileServer();
});
afterAll(() => server.close());

const signal = new AbortController().signal;

function route(url: string, hosts: AllowedHosts = {}, registered = url, loopback = true) {
  return routeTo(new URL(url), new URL(registered), { hosts, loopback });
}

test.each([
  "10.1.2.3",
  "127.0.0.1",
  "169.254.169.254",
  "172.31.0.1",
  "192.168.1.1",
  "100.100.100.200",
  "0.0.0.0",
  "255.255.255.255",
  "::",
  "::1",
  "::ffff:10.0.0.1",
  "::ffff:a00:1",
  "64:ff9b::a00:1",
  "64:ff9b::127.0.0.1",
  "64:ff9b::a9fe:a9fe",
  "64:ff9b::ac1f:ffff",
  "64:ff9b::",
  "64:ff9b:1::101:101",
  "fd00::1",
  "fe80::1",
  "ff02::1",
  "not an address",
])("%s is not public", (address) => {
  expect(isPublicAddress(address)).toBe(false);
});

test.each(["1.1.1.1", "172.32.0.1", "2606:4700::1111", "::ffff:1.1.1.1"])("%s is public", (address) => {
  expect(isPublicAddress(address)).toBe(true);
});

test.each(["64:ff9b::101:101", "64:ff9b::1.1.1.1", "0064:FF9B:0:0:0:0:ac20:1"])(
  "the NAT64 address %s is public, because its embedded IPv4 address is public",
  (address) => {
    expect(isPublicAddress(address)).toBe(true);
    expect(() => route(`https://[${address}]/a`)).not.toThrow();
  },
);

test("private addresses are rejected in any notation, unless the operator has allowed the host", () => {
  for (const url of ["https://10.0.0.5/a", "https://0xa000005/a", "https://[fd00::1]/a"]) {
    const { host } = new URL(url);
    expect(() => route(url)).toThrow(`add "${host}" to "hosts"`);
    expect(route(url, { [host]: { headers: { a: "b" } } })).toEqual({ headers: { a: "b" } });
  }
});

test("http is allowed only for loopback addresses, and a public URL cannot redirect to them", () => {
  expect(() => route("http://files.example/a")).toThrow("require HTTPS");
  expect(route("http://localhost:9000/a").headers).toEqual({});
  expect(() => route("http://127.0.0.1:9000/a", {}, "https://files.example/a")).toThrow("require HTTPS");
  expect(() => route("https://127.0.0.1:9000/a", {}, "https://files.example/a")).toThrow("private network");
});

test("a registered URL can't reach services on the pool's machine if the cluster runs elsewhere", async () => {
  const allowed = { "127.0.0.1:9000": {}, "localhost:9000": {} };
  for (const url of ["http://127.0.0.1:9000/a", "https://[::1]/a"]) {
    expect(() => route(url, {}, url, false)).toThrow("private network");
  }
  const { lookup } = route("http://localhost:9000/a", {}, undefined, false);
  const response = await new Promise((resolve) => lookup?.("localhost", { all: true }, resolve));
  expect(String(response)).toContain('add "localhost:9000" to "hosts"');
  for (const host of Object.keys(allowed)) {
    expect(route(`http://${host}/a`, allowed, undefined, false)).toEqual({ headers: {} });
  }
});

test("a host name that resolves to a private address is refused", async () => {
  const { lookup } = route("https://files.example/a");
  const response = await new Promise((resolve) => lookup?.("localhost", { all: true }, resolve));
  expect(String(response)).toContain("is a private network address");
});

test("each redirect is checked, and credentials are sent only to their own host", async () => {
  const { host } = new URL(server.url);
  const { port } = new URL(server.url);
  const rules = { hosts: { [host]: { headers: { authorization: "Bearer secret" } } }, loopback: true };
  server.files.set("/a", Buffer.from("content"));
  server.answer = (path, response) => {
    const location = {
      "/to-a": `http://localhost:${port}/a`,
      "/to-lan": `https://[::ffff:127.0.0.1]:${port}/a`,
      "/loop": "/loop",
    }[path];
    if (location !== undefined) response.writeHead(302, { location }).end();
    return location !== undefined;
  };
  const { chunks } = await download(`${server.url}/to-a`, 0, { rules, signal });
  let content = "";
  for await (const chunk of chunks) content += chunk.toString();
  expect(content).toBe("content");
  const sent = server.requests.map(({ headers }) => headers.authorization);
  expect(sent).toEqual(["Bearer secret", undefined]);
  await expect(download(`${server.url}/to-lan`, 0, { rules, signal })).rejects.toThrow("private network");
  await expect(download(`${server.url}/loop`, 0, { rules, signal })).rejects.toThrow("more than 5 redirects");
});
