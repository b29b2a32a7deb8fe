/**
 * Tests our `node:http` requests against a server that switches protocols. Node then emits neither a response
 * nor an error, so a careless caller waits forever.
 */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { callHost } from "../../cli/server/call-host.ts";
import { probe } from "../../cli/system/probe.ts";
import { download } from "../../worker-sim/artifacts/download.ts";

const RESPONSE = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: other\r\n\r\n";
/** A command would exit before its timeout, so the requests must not depend on one. */
const TIMEOUT_MS = 3_600_000;

const REQUESTS: Record<string, (url: string) => Promise<unknown>> = {
  "a probe": (url) => probe(url, TIMEOUT_MS),
  "a call to a host": (address) =>
    callHost({ replica: "a", keys: { b: "key" }, tls: {} }, { name: "b", address }, "/", {}, TIMEOUT_MS),
  "a pool's download": (url) =>
    download(url, 0, {
      rules: { hosts: {}, loopback: true },
      signal: new AbortController().signal,
    }),
};

test.for(Object.entries(REQUESTS))("%s fails if the server switches protocols", async ([, request]) => {
  const server = createServer((socket) => socket.once("data", () => socket.end(RESPONSE)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  await expect(request(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)).rejects.toThrow();
});
