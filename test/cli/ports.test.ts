/** Tests port conflict detection, and the proxies in front of a local cluster. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type request, type Server } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { networkInterfaces } from "node:os";
import { Duplex, PassThrough } from "node:stream";
import { connect as connectTls } from "node:tls";
import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { makeCertificate } from "../../cli/local-cluster/certificate.ts";
import { requireFreePorts } from "../../cli/local-cluster/free-ports.ts";
import { layoutOf } from "../../cli/local-cluster/layout.ts";
import { type LocalProxy, openLocalProxy } from "../../cli/local-cluster/local-proxy.ts";
import { freePort, portState } from "../../cli/system/ports.ts";
import { eventually } from "../support/eventually.ts";

const servers: Server[] = [];
const ports: LocalProxy[] = [];

afterEach(async () => {
  for (const port of ports.splice(0)) await port.close();
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

async function listening(server: Server, host = "127.0.0.1"): Promise<number> {
  servers.push(server);
  server.listen(0, host);
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}

/** Port 0: the system picks a free port. */
const ANY_PORT = 0;
/** A port below 1024 that no current service uses, so connections to it are refused. */
const SILENT_PORT = 1;

const SECRET = "secret-of-the-proxy";

async function proxyTo(
  runtime: number | readonly number[],
  tls?: { key: string; certificate: string },
): Promise<number> {
  const opened = await openLocalProxy({
    replica: "coordinator-2",
    port: ANY_PORT,
    runtimePorts: [runtime].flat(),
    secret: SECRET,
    ...(tls === undefined ? {} : { tls }),
  });
  ports.push(opened);
  return opened.port;
}

describe("ports in use", () => {
  test("the error reports the port, which replica needs it, and how to find the process that is using it", async () => {
    const taken = await listening(createServer());
    const layout = layoutOf({ stateRoot: "/nowhere", replicas: 3, port: ANY_PORT, https: false });
    const members = layout.members.map(({ name }) => ({
      name,
      port: name === "coordinator-2" ? taken : ANY_PORT,
    }));
    const refusal = requireFreePorts({ ...layout, members }, 0);
    await expect(refusal).rejects.toThrow(`Port ${taken}, which coordinator-2 needs, is in use`);
    await expect(refusal).rejects.toThrow(`ss -ltnp "sport = :${taken}"`);
  });

  const hasIpv6 = Object.values(networkInterfaces()).some((list) =>
    list?.some(({ address }) => address === "::1"),
  );

  test("a program that listens on localhost is a conflict, even if it only uses IPv6", async () => {
    const port = await listening(createServer(), hasIpv6 ? "::1" : "127.0.0.1");
    const layout = layoutOf({ stateRoot: "/nowhere", replicas: 1, port, https: false });
    await expect(requireFreePorts({ ...layout, members: [] }, 0)).rejects.toThrow(
      `Port ${port}, which the router`,
    );
  });

  test("startup waits briefly for a port to become free", async () => {
    const server = createServer();
    const taken = await listening(server);
    const layout = layoutOf({ stateRoot: "/nowhere", replicas: 1, port: taken, https: false });
    const free = requireFreePorts({ ...layout, members: [] }, 10_000);
    servers.pop();
    server.close();
    await expect(free).resolves.toBeUndefined();
  });
});

test.runIf(process.platform === "linux")(
  "freePort returns a usable port, and doesn't return the same one twice",
  async () => {
    // If `freePort` didn't reserve its ports, about a dozen of these 400 would be duplicates.
    const chosen: number[] = [];
    while (chosen.length < 400) chosen.push(await freePort());
    expect(new Set(chosen).size).toBe(chosen.length);
    expect(await portState(await freePort())).toBe("free");
  },
);

test("detects an address that doesn't belong to this machine", async () => {
  expect(await portState(ANY_PORT, "192.0.2.1")).toBe("no-such-address");
});

describe("a replica's local proxy", () => {
  test("strips internal runtime headers, so that a page on another host can't impersonate localhost", async () => {
    const router = await listening(
      createServer((incoming, outgoing) => outgoing.end(JSON.stringify(incoming.headers))),
    );
    const port = await proxyTo(router);
    const headers = {
      "MF-Original-URL": "http://localhost/",
      "mf-cf-blob": "{}",
      "X-Launcher-Secret": "guessed",
    };
    const seen = await (await fetch(`http://127.0.0.1:${port}/events`, { headers })).json();
    expect(seen).toMatchObject({ host: `127.0.0.1:${port}`, "x-launcher-secret": SECRET });
    expect(Object.keys(seen as object).filter((name) => name.startsWith("mf-"))).toEqual([]);
  });

  test("forwards a download's headers before its body has started", async () => {
    const body = new PassThrough();
    const router = await listening(
      createServer((_, outgoing) => {
        outgoing.flushHeaders();
        body.pipe(outgoing);
      }),
    );
    const port = await proxyTo(router);
    const response = await fetch(`http://127.0.0.1:${port}/file`, { signal: AbortSignal.timeout(15_000) });
    body.end("late");
    expect(await response.text()).toBe("late");
  });

  test("forwards method, path, query, headers and body to the replica's path", async () => {
    const router = await listening(
      createServer(async (incoming, outgoing) => {
        let body = "";
        for await (const chunk of incoming) body += chunk;
        const { method, url, headers } = incoming;
        outgoing.writeHead(207, { "x-answer": "yes" });
        outgoing.end(JSON.stringify({ method, url, body, mine: headers["x-mine"], host: headers.host }));
      }),
    );
    const port = await proxyTo(router);
    const response = await fetch(`http://127.0.0.1:${port}/api/v1/x?wait=3`, {
      method: "PUT",
      body: "{}",
      headers: { "x-mine": "kept" },
    });
    expect(response.status).toBe(207);
    expect(response.headers.get("x-answer")).toBe("yes");
    expect(await response.json()).toEqual({
      method: "PUT",
      url: "/replicas/coordinator-2/api/v1/x?wait=3",
      body: "{}",
      mine: "kept",
      host: `127.0.0.1:${port}`,
    });
  });

  test("forwards a request and its body to the next process if one is unreachable", async () => {
    const router = await listening(createServer((incoming, outgoing) => incoming.pipe(outgoing)));
    const port = await proxyTo([SILENT_PORT, router]);
    for (const body of ["first", "second"]) {
      const response = await fetch(`http://127.0.0.1:${port}/events`, { method: "POST", body });
      expect([response.status, await response.text()]).toEqual([200, body]);
    }
  });

  test("retries a read if the process dies mid-request, but reports a write's outcome as unknown", async () => {
    const ending = () => createServer(({ socket }) => socket.destroy());
    const router = await listening(createServer((_, outgoing) => outgoing.end("answered")));
    const port = await proxyTo([await listening(ending()), router]);
    const url = `http://127.0.0.1:${port}/events`;
    expect(await (await fetch(url)).text()).toBe("answered");

    const other = await proxyTo([await listening(ending()), router]);
    const write = await fetch(`http://127.0.0.1:${other}/events`, { method: "POST", body: "{}" });
    expect(write.status).toBe(504);
    expect(await write.json()).toMatchObject({ code: "commit-outcome-unknown", retryable: true });
  });

  test("skips a process that failed to respond to an earlier request", async () => {
    const frozen = createServer(() => {});
    const router = await listening(createServer((_, outgoing) => outgoing.end("answered")));
    const port = await proxyTo([await listening(frozen), router]);
    const url = `http://127.0.0.1:${port}/events`;
    const abort = new AbortController();
    const unanswered = expect(fetch(url, { signal: abort.signal })).rejects.toThrow();
    const [, outgoing] = await once(frozen, "request");
    abort.abort();
    await Promise.all([unanswered, once(outgoing, "close")]);
    expect(await (await fetch(url)).text()).toBe("answered");
  });

  test("streams a response: its first part arrives before the response ends", async () => {
    const ended = Promise.withResolvers<void>();
    const router = await listening(
      createServer((_, outgoing) => {
        outgoing.write("first");
        void ended.promise.then(() => outgoing.end("second"));
      }),
    );
    const port = await proxyTo(router);
    const reader = (await fetch(`http://127.0.0.1:${port}/events`)).body?.getReader();
    expect(Buffer.from((await reader?.read())?.value ?? []).toString()).toBe("first");
    ended.resolve();
    expect(Buffer.from((await reader?.read())?.value ?? []).toString()).toBe("second");
  });

  test("aborts the request to the router when the client disconnects", async () => {
    const gone = Promise.withResolvers<void>();
    const router = await listening(createServer((_, outgoing) => outgoing.on("close", () => gone.resolve())));
    const port = await proxyTo(router);
    const abort = new AbortController();
    const call = fetch(`http://127.0.0.1:${port}/pull`, { signal: abort.signal }).catch(() => "aborted");
    await once(servers[0] as Server, "request");
    abort.abort();
    expect(await call).toBe("aborted");
    await gone.promise;
  });

  test("responds with 503 and names the replica if the router is not running", async () => {
    const port = await proxyTo(SILENT_PORT);
    const response = await fetch(`http://127.0.0.1:${port}/health`, { headers: { "x-request-id": "r-1" } });
    expect(response.status).toBe(503);
    expect(response.headers.get("content-type")).toBe("application/problem+json");
    expect(response.headers.get("retry-after")).toBe("1");
    expect(await response.json()).toMatchObject({
      code: "replica-unreachable",
      retryable: true,
      request_id: "r-1",
      instance: "/health",
      detail: expect.stringContaining("coordinator-2"),
    });
  });

  test.each(["localhost", "127.0.0.1"])("with https the certificate is valid for %s", async (host) => {
    const tls = await makeCertificate(Date.now());
    const router = await listening(
      createServer((incoming, outgoing) => {
        outgoing.end(incoming.url);
      }),
    );
    const port = await proxyTo(router, tls);
    const { request: tlsRequest } = await import("node:https");
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const call: ReturnType<typeof request> = tlsRequest(
        { host, port, path: "/health", ca: tls.certificate, family: 4 },
        resolve,
      );
      call.on("error", reject).end();
    });
    let body = "";
    for await (const chunk of response) body += chunk;
    expect(body).toBe("/replicas/coordinator-2/health");
  });

  test("closing drops a connection whose TLS handshake hasn't finished", async () => {
    const tls = await makeCertificate(Date.now());
    const port = await proxyTo(await listening(createServer()), tls);
    // Send the client's first message, but withhold the reply, so that the handshake stalls.
    const socket = connect(port, "127.0.0.1").on("error", () => {});
    onTestFinished(() => void socket.destroy());
    const oneWay = new Duplex({ read() {}, write: (chunk, _, done) => socket.write(chunk, done) });
    connectTls({ socket: oneWay, ca: tls.certificate });
    await once(socket, "data");
    const closing = ports.pop()?.close();
    await eventually("the proxy drops the connection", () => socket.destroyed);
    await closing;
  });
});
