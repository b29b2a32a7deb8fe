/**
 * Checks that the client doesn't reuse a connection that the network has silently dropped. This is a risk
 * with HTTP/2, which keeps a connection open after a request times out. `fetch` uses HTTP/2 as of Node 26, so
 * CI also runs this file on that version.
 */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createSecureServer } from "node:http2";
import { type AddressInfo, connect, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "vitest";
import { createIdentity } from "../../cli/system/x509.ts";

/**
 * An application whose own `fetch` already has a connection to the same server. It runs as a child process,
 * because Node reads its CA and proxy settings only at startup.
 */
const PROGRAM = `
  import { createChannel } from ${JSON.stringify(import.meta.resolve("../../src/client/channel.ts"))};
  const url = process.argv[1];
  await (await fetch(url)).text();
  const call = createChannel({ url });
  console.log((await call({ method: "POST", path: "/drop" })).status);
  process.exit();`;

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

test.concurrent.for([
  ["directly", "127.0.0.1"],
  ["through a proxy", "troika.test"],
] as const)(
  "a retry after a timeout uses a new connection, %s",
  async ([, host], { expect, onTestFinished }) => {
    const validity = { hostnames: [host], days: 2, now: Date.now() };
    const issuer = await createIdentity({ name: "authority", ...validity });
    const { key, certificate } = await createIdentity({ name: "server", ...validity, issuer });
    let dropped: number | undefined;
    const server = createSecureServer(
      { key, cert: certificate, allowHTTP1: true },
      ({ url, socket }, response) => {
        if (url === "/drop") dropped ??= socket.remotePort;
        if (socket.remotePort !== dropped) response.end('{"request_id":"r"}');
      },
    );
    const port = await portOf(server);
    const proxy = createServer().on("connect", (_, near) => {
      const far = connect(port, "127.0.0.1");
      for (const end of [near, far]) end.on("error", () => {});
      near.write("HTTP/1.1 200 OK\r\n\r\n");
      near.pipe(far).pipe(near);
    });
    const directory = mkdtempSync(join(tmpdir(), "troika-dropped-"));
    onTestFinished(() => {
      server.close();
      proxy.close();
      rmSync(directory, { recursive: true });
    });
    const NODE_EXTRA_CA_CERTS = join(directory, "ca.pem");
    writeFileSync(NODE_EXTRA_CA_CERTS, issuer.certificate);
    const HTTPS_PROXY = `http://127.0.0.1:${await portOf(proxy)}`;
    const env = {
      NODE_EXTRA_CA_CERTS,
      ...(host !== "127.0.0.1" && { NODE_USE_ENV_PROXY: "1", HTTPS_PROXY }),
    };
    const args = ["--input-type=module", "-e", PROGRAM, `https://${host}:${port}`];
    expect((await promisify(execFile)(process.execPath, args, { env })).stdout).toBe("200\n");
  },
);
