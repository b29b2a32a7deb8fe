/** Answers that come from a proxy in front of the cluster. */
import { setTimeout } from "node:timers/promises";
import { expect, test } from "vitest";
import { backoff, retryAfterMs } from "../../src/client/backoff.ts";
import { createClient } from "../../src/client/index.ts";
import { answering, errorOf, scriptedServer } from "./scripted-server.ts";

const list = answering(200, { items: [] });

test.each([408, 429, 499])("%i is retried, but not before its Retry-After", async (status) => {
  const { url, seen } = await scriptedServer(
    answering(status),
    answering(status, {}, { "retry-after": "60" }),
    list,
  );
  expect(await errorOf(createClient({ url }).workers.list())).toMatchObject({
    retryable: true,
    retry_after_ms: 60_000,
  });
  expect(seen).toHaveLength(2);
});

test("a 404 of one address is not final while there is another", async () => {
  const [wrong, good] = [await scriptedServer(answering(404)), await scriptedServer(list)];
  expect(await createClient({ urls: [wrong.url, good.url] }).workers.list()).toEqual({ items: [] });
  expect(await errorOf(createClient({ url: wrong.url }).workers.list())).toMatchObject({ retryable: false });
});

test("Retry-After is seconds or a date, is bounded, and is never shortened by jitter", () => {
  const headers = ["2", "Thu, 01 Jan 1970 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT", "soon", ""];
  expect(headers.map(retryAfterMs)).toEqual([2_000, 0, 3_600_000, undefined, undefined]);
  const pauses = Array.from({ length: 2_000 }, (_, failures) => backoff(failures, { retry_after_ms: 4_000 }));
  expect(pauses.filter((ms) => !(ms >= 4_000 && ms <= 5_000))).toEqual([]);
});

test("after a proxy has ended parts that shared a slow link, they go one at a time", async () => {
  const stored: string[] = [];
  let sending = 0;
  let shared = false;
  const behindProxy = async (url: string | URL | Request, init?: RequestInit): Promise<Response> => {
    if (String(url).endsWith("/complete")) return Response.json({ complete: true });
    if (init?.method === "POST")
      return Response.json({ file_id: "f", part_bytes: 1, missing: [0, 1, 2, 3, 4, 5], complete: false });
    shared = ++sending > 1;
    await setTimeout(20);
    sending--;
    if (shared) return new Response("Client Closed Request", { status: 499 });
    stored.push(String(url).slice(-1));
    return Response.json({});
  };
  const troubles: string[] = [];
  const { files } = createClient({ url: "http://localhost", fetch: behindProxy });
  await files.upload(new Uint8Array(6), { onTrouble: (reason) => troubles.push(reason) });
  expect(stored).toEqual(["0", "1", "2", "3", "4", "5"]);
  expect(troubles).toEqual([expect.stringContaining("499")]);
});
