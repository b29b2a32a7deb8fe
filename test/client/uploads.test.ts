/** Parts that are streamed over real connections, with a limit of one second on the time without progress. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { stall } from "../../src/client/stalls.ts";
import { answering, errorOf, failing } from "./scripted-server.ts";

const usual_ms = stall.ms;
beforeEach(() => void Object.assign(stall, { ms: 1_000 }));
afterEach(() => void Object.assign(stall, { ms: usual_ms }));

const stored = answering(200, { file_id: "f" });
type Put = (request: IncomingMessage, response: ServerResponse) => unknown;

/** A cluster that wants the file as one part, and handles each attempt with the next of `puts`. */
async function filesOf(...puts: Put[]) {
  const server = createServer((request, response) => {
    if (request.method === "PUT") return void puts.shift()?.(request, response);
    const complete = request.url?.endsWith("/complete");
    answering(200, { file_id: "f", part_bytes: 2 ** 26, missing: [0], complete })(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return createClient({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }).files;
}

const known = { sha256: "0".repeat(64) };

test("a part is sent again if the connection stops taking it, also through a redirect", async () => {
  const sizes: unknown[] = [];
  const files = await filesOf(
    () => {},
    (_, response) => answering(307, {}, { location: "/moved" })(response),
    async (request, response) => {
      sizes.push(Number(request.headers["content-length"]), (await buffer(request)).length);
      stored(response);
    },
  );
  const troubles: string[] = [];
  await files.upload(new Uint8Array(2 ** 24), { ...known, onTrouble: (reason) => troubles.push(reason) });
  expect(troubles[0]).toContain("no progress");
  expect(sizes).toEqual([2 ** 24, 2 ** 24]);
});

test("a part that takes longer than the limit is not ended while it moves", async () => {
  const files = await filesOf(async (request, response) => {
    await buffer(request);
    stored(response);
  });
  const slice = (start: number, end: number) => ({
    arrayBuffer: () => sleep(50, new ArrayBuffer(end - start)),
  });
  await expect(files.upload({ size: 2 ** 21, slice }, { ...known, retry_for_ms: 0 })).resolves.toMatchObject({
    file_id: "f",
  });
});

test("a refusal of a part and an error of the disk are no outage", async () => {
  const files = await filesOf((_, response) => failing(401, "unauthorized", false)(response));
  expect((await errorOf(files.upload(new Uint8Array(9)))).code).toBe("unauthorized");
  const slice = () => ({ arrayBuffer: () => Promise.reject(new Error("the disk has failed")) });
  await expect(files.upload({ size: 9, slice }, known)).rejects.toThrow(/^the disk has failed$/);
});
