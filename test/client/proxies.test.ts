/** Answers that come from a proxy in front of the cluster. */
import { expect, test } from "vitest";
import { backoff, retryAfterMs } from "../../src/client/backoff.ts";
import { createClient } from "../../src/client/index.ts";
import { answering, errorOf, scriptedServer } from "./scripted-server.ts";

const list = answering(200, { items: [] });

test.each([408, 429])("%i is retried, but not before its Retry-After", async (status) => {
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
