/** Tests streamed part uploads and their stall timeout. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { streamPart } from "../../src/client/part-stream.ts";
import { PartBody, stall } from "../../src/client/stalls.ts";
import { errorOf, respondWith, respondWithError } from "./scripted-server.ts";

const usualMs = stall.ms;
afterEach(() => {
  stall.ms = usualMs;
  vi.useRealTimers();
});

const stored = respondWith(200, { file_id: "f" });
type Put = (request: IncomingMessage, response: ServerResponse) => unknown;

/**
 * Returns the files API for a fake cluster that expects a single part, and handles each upload attempt with
 * the next handler in `puts`.
 */
async function filesOf(...puts: Put[]) {
  const server = createServer((request, response) => {
    if (request.method === "PUT") return void puts.shift()?.(request, response);
    const complete = request.url?.endsWith("/complete");
    respondWith(200, { file_id: "f", part_bytes: 2 ** 26, missing: [0], complete })(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return createClient({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }).files;
}

const known = { sha256: "0".repeat(64) };

test("a stalled part is resent, even through a redirect", async () => {
  // The timeout doubles for the second attempt, which is enough to tolerate pauses on a busy machine.
  stall.ms = 2_000;
  const sizes: unknown[] = [];
  const files = await filesOf(
    () => {},
    (_, response) => respondWith(307, {}, { location: "/moved" })(response),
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

test("a slow part doesn't time out while it is making progress", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  let elapsedMs = 0;
  const part = new PartBody(2 ** 22, async (start, end) => {
    vi.advanceTimersByTime(stall.ms / 2);
    elapsedMs += stall.ms / 2;
    return new ArrayBuffer(end - start);
  });
  const attempt = new AbortController();
  const sent = await new Response(streamPart(part, attempt)).arrayBuffer();
  expect(elapsedMs).toBeGreaterThan(stall.ms);
  expect([sent.byteLength, attempt.signal.aborted]).toEqual([2 ** 22, false]);
});

test("an upload isn't retried after a rejected part or a local disk error", async () => {
  const files = await filesOf((_, response) => respondWithError(401, "unauthorized", false)(response));
  expect((await errorOf(files.upload(new Uint8Array(9)))).code).toBe("unauthorized");
  const slice = () => ({ arrayBuffer: () => Promise.reject(new Error("the disk has failed")) });
  await expect(files.upload({ size: 9, slice }, known)).rejects.toThrow(/^the disk has failed$/);
});
