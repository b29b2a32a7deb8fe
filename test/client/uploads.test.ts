/** Parts that are streamed, and the limit on the time without progress. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { streamPart } from "../../src/client/part-stream.ts";
import { PartBody, stall } from "../../src/client/stalls.ts";
import { answering, errorOf, failing } from "./scripted-server.ts";

const usual_ms = stall.ms;
afterEach(() => {
  stall.ms = usual_ms;
  vi.useRealTimers();
});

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
  // The limit doubles for the second attempt, and is then longer than a pause of a busy machine.
  stall.ms = 2_000;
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
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  let elapsed_ms = 0;
  const part = new PartBody(2 ** 22, async (start, end) => {
    vi.advanceTimersByTime(stall.ms / 2);
    elapsed_ms += stall.ms / 2;
    return new ArrayBuffer(end - start);
  });
  const attempt = new AbortController();
  const sent = await new Response(streamPart(part, attempt)).arrayBuffer();
  expect(elapsed_ms).toBeGreaterThan(stall.ms);
  expect([sent.byteLength, attempt.signal.aborted]).toEqual([2 ** 22, false]);
});

test("a refusal of a part and an error of the disk are no outage", async () => {
  const files = await filesOf((_, response) => failing(401, "unauthorized", false)(response));
  expect((await errorOf(files.upload(new Uint8Array(9)))).code).toBe("unauthorized");
  const slice = () => ({ arrayBuffer: () => Promise.reject(new Error("the disk has failed")) });
  await expect(files.upload({ size: 9, slice }, known)).rejects.toThrow(/^the disk has failed$/);
});
