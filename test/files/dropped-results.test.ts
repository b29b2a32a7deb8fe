/** Tests that a pool leaves nothing in the store when a task is canceled during the delivery of its result. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { runPool } from "../../worker-sim/pool/library.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { sha256Of, TROIKA_TOKENS } from "./support.ts";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  const variables = { REPLICAS: "1", LEASE_MS: "9000", TROIKA_TOKENS, TENANTS: "separate" };
  cluster = await startCluster({ variables });
  await ready(cluster);
  client = createClient({ url: cluster.url, token: "root" });
});
afterAll(() => cluster.stop());

const COMPLETION = /\/leases\/.*\/complete$/;
/** Makes the pool wait before its next attempt, until it learns of the cancellation. */
const postponed = (): Response =>
  Response.json({ code: "overloaded", retryable: true }, { status: 503, headers: { "retry-after": "60" } });

test.for([
  { when: "the upload starts", path: /\/files$/, fate: "response lost" },
  { when: "a part is sent", path: /\/parts\/0$/, fate: "response lost" },
  { when: "the completion is retried", path: COMPLETION, fate: "postponed" },
  { when: "the completion is sent", path: COMPLETION, fate: "answered" },
])("a result is deleted if its task is canceled while $when", async ({ when, path, fate }) => {
  const circuit = when.replaceAll(" ", "-");
  await client.circuits.put(circuit, { system: "external" });
  const { task_id } = await client.tasks.submit(circuit, { input: {} });
  const stored = async () =>
    (await client.files.list()).items.filter(({ sha256 }) => sha256 === sha256Of(circuit));
  let isCanceled = false;
  let isDropped = false;
  /** The bodies of the requests that can end the result's hold. */
  const endings: string[] = [];
  /** Cancels the task at the first request to `path`. */
  const send: typeof fetch = async (url, init) => {
    if (COMPLETION.test(String(url)) || /\/files\/.*\/release$/.test(String(url)))
      endings.push(String(init?.body));
    if (!path.test(String(url))) return fetch(url, init);
    if (isCanceled) return fate === "postponed" ? postponed() : fetch(url, init);
    if (fate === "response lost") await fetch(url, init);
    expect(await stored()).toHaveLength(1);
    await client.tasks.cancel(task_id);
    isCanceled = true;
    if (fate === "answered") return fetch(url, init);
    if (fate === "postponed") return postponed();
    await eventually("the pool aborts", () => init?.signal?.aborted);
    throw new Error("cut");
  };
  const directory = mkdtempSync(join(tmpdir(), "troika-dropped-"));
  const shutdown = new AbortController();
  const running = runPool({
    url: cluster.url,
    token: "gpu",
    fetch: send,
    circuits: { [circuit]: async ({ output }) => writeFileSync(String(output), circuit) },
    artifacts_dir: directory,
    signal: shutdown.signal,
    log(message) {
      isDropped ||= message === "proof not accepted";
    },
  });
  onTestFinished(async () => {
    shutdown.abort();
    await running;
    rmSync(directory, { recursive: true });
  });
  await expect.poll(() => isDropped, { timeout: 30_000 }).toBe(true);
  expect(isCanceled).toBe(true);
  expect(await stored()).toEqual([]);
  expect(new Set(endings.map((body) => body.includes('"hold":"')))).toEqual(new Set([true]));
});
