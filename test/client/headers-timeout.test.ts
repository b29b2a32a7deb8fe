/** Long calls must not be subject to Node's five-minute headers timeout. The test shortens that timeout. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { createChannel } from "../../src/client/channel.ts";

test("a 15-minute call isn't limited by Node's headers timeout", async () => {
  const arrived = Promise.withResolvers<ServerResponse>();
  const server = createServer(({ url }, response) => {
    if (url === "/") response.end();
    if (url === "/slow") arrived.resolve(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await fetch(url);
  const symbol = Symbol.for(
    `undici.globalDispatcher.${Number.parseInt(process.versions.undici ?? "", 10) >= 8 ? 2 : 1}`,
  );
  const usual = Reflect.get(globalThis, symbol);
  const dispatch = (options: object, handler: unknown) =>
    usual.dispatch({ headersTimeout: 100, ...options }, handler);
  Reflect.set(globalThis, symbol, { dispatch });
  onTestFinished(() => {
    Reflect.set(globalThis, symbol, usual);
    server.close().closeAllConnections();
  });
  const call = { method: "POST", path: "/slow", wait_ms: 900_000 } as const;
  const reply = createChannel({ url, retry_for_ms: 0 })(call);
  const response = await arrived.promise;
  // Send a second request with plain `fetch`, and wait for it to hit the headers timeout. The long call has
  // then been pending for longer than that timeout.
  await expect(fetch(`${url}/silent`)).rejects.toThrow();
  response.end('{"request_id":"r"}');
  expect((await reply).status).toBe(200);
});
