/**
 * Tests that a failed upload is blamed on the store only if the store is at fault, and not if the client
 * stalled.
 */
import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startTroika } from "../support/troika.ts";
import type { Workerd } from "../support/workerd.ts";
import { sha256Of } from "./support.ts";

const IDLE_MS = 7_000;

/**
 * A fake bucket that times out requests. The part's size selects whether it sends an error or hangs up. Real
 * buckets time out after 10 s or more without data.
 */
const bucket = createServer(async (incoming, outgoing) => {
  const bytes = Number(incoming.resume().headers["content-length"]);
  await sleep(IDLE_MS);
  if (bytes === 10) outgoing.writeHead(400).end("<Code>RequestTimeout</Code>");
  else outgoing.destroy();
  bucket.emit(`ended ${bytes}`);
});
let cluster: Workerd;
beforeAll(async () => {
  await once(bucket.listen(0, "127.0.0.1"), "listening");
  const S3_URL = `http://127.0.0.1:${(bucket.address() as AddressInfo).port}/bucket`;
  cluster = await startTroika({ REPLICAS: "1", S3_URL, S3_ACCESS_KEY_ID: "a", S3_SECRET_ACCESS_KEY: "b" });
});
afterAll(async () => {
  await cluster.close();
  bucket.close();
});

test.concurrent.for([
  ["answers a client that pauses", "upload-too-slow", 10, 5],
  ["hangs up on a client that pauses", "upload-too-slow", 11, 5],
  ["hangs up after the whole part", "store-failed", 12, 12],
] as const)("if the store %s, the error code is %s", async ([, code, bytes, beforePause]) => {
  const files = `${cluster.url}/api/v1/files`;
  const opened = await fetch(files, {
    method: "POST",
    body: JSON.stringify({ sha256: sha256Of(""), bytes }),
  });
  const { file_id } = (await opened.json()) as { file_id: string };
  const put = request(`${files}/${file_id}/parts/0`, { method: "PUT", headers: { "content-length": bytes } });
  const answered = once(put, "response");
  put.write(Buffer.alloc(beforePause));
  await once(bucket, `ended ${bytes}`);
  put.end(Buffer.alloc(bytes - beforePause));
  expect(await json((await answered)[0])).toMatchObject({ code, status: 503, retryable: true });
});
