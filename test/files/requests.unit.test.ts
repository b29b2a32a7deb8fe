/** Tests that the S3, R2 and disk stores follow the same rules for their requests, and that a sweep survives them. */
import { readFileSync } from "node:fs";
import { AwsV4Signer } from "aws4fetch";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { stall } from "../../src/client/stalls.ts";
import { diskStore } from "../../src/files/disk.ts";
import { piecesOf, putPart } from "../../src/files/parts.ts";
import { type Bucket, r2Store } from "../../src/files/r2.ts";
import { s3Store } from "../../src/files/s3.ts";
import type { FileStore } from "../../src/files/store.ts";
import { FileSweeper } from "../../src/replica/leader/file-sweep.ts";
import { type FileRecord, PARTS_MAX } from "../../src/state-machine/file-records.ts";

type Outcome = "works" | "stalls" | "resets" | "rejects";
type Script = (request: string) => Outcome;

const EMPTY_LISTING = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>";

const deletedFile = (id: string) => ({ file_id: id, state: "deleted" }) as FileRecord;

const s3With = (fetch: (url: string) => Promise<Response>): FileStore =>
  s3Store({
    url: "http://bucket/b",
    region: "a",
    accessKeyId: "a",
    secretAccessKey: "a",
    network: { fetch },
  });

const serve = (script: Script, empty: string) => async (url: string) => {
  const outcome = script(url);
  if (outcome === "resets") throw new Error("Network connection lost.");
  if (outcome === "rejects") return new Response("<Code>AccessDenied</Code>", { status: 403 });
  return new Response(outcome === "stalls" ? new ReadableStream() : empty);
};

const STORES: Readonly<Record<string, (script: Script) => FileStore>> = {
  S3: (script) => s3With(serve(script, EMPTY_LISTING)),
  disk: (script) =>
    diskStore({ url: "http://disk", secret: "a", is_shared: false, network: { fetch: serve(script, "[]") } }),
  R2(script) {
    async function call(request: unknown) {
      const outcome = script(JSON.stringify(request));
      if (outcome === "resets") throw new Error("list: We encountered an internal error. (10001)");
      if (outcome === "rejects") throw new Error("list: AccessDenied (10003)");
      return outcome === "stalls" ? new Promise(() => {}) : { objects: [], truncated: false };
    }
    return r2Store({ list: call, put: call, delete: call } as unknown as Bucket);
  },
};

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  // Signing uses other threads, which the fake clock wouldn't wait for.
  vi.spyOn(AwsV4Signer.prototype, "sign").mockImplementation(async function (this: AwsV4Signer) {
    return { method: this.method, url: this.url, headers: this.headers };
  });
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

/** Advances the clock until `work` has settled, and fails if that takes more than three minutes. */
async function settled<Value>(work: Promise<Value>): Promise<Value> {
  let hasSettled = false;
  const began = Date.now();
  void Promise.allSettled([work]).then(() => {
    hasSettled = true;
  });
  while (!hasSettled) {
    if (Date.now() > began + 180_000) throw new Error("it never ended");
    await vi.advanceTimersByTimeAsync(100);
  }
  return work;
}

test.for<[number, string, number]>([
  [509, "BandwidthLimitExceeded", 5],
  [520, "", 5],
  [524, "", 5],
  [409, "OperationAborted", 5],
  [501, "NotImplemented", 1],
  [404, "NoSuchBucket", 1],
])("a request that S3 answers with %d %s is sent %d times", async ([status, code, times]) => {
  const respond = vi.fn(async () => new Response(`<Code>${code}</Code>`, { status }));
  await expect(settled(s3With(respond).list("files/"))).rejects.toThrow(`${status}`);
  expect(respond).toHaveBeenCalledTimes(times);
});

test.for<[number, number]>([
  [10_054, 5],
  [10_999, 5],
  [10_006, 1],
  [10_039, 1],
])("a request that R2 answers with the code %d is sent %d times", async ([code, times]) => {
  const list = vi.fn(() => Promise.reject(new Error(`list: it failed (${code})`)));
  await expect(settled(r2Store({ list } as unknown as Bucket).list("files/"))).rejects.toThrow(`${code}`);
  expect(list).toHaveBeenCalledTimes(times);
});

describe.for(Object.entries(STORES))("the %s store", ([, storeWith]) => {
  test("ends a response that stalls", async () => {
    await expect(settled(storeWith(() => "stalls").list("files/"))).rejects.toThrow("no response within");
  });

  test("retries passing errors, also of a small upload, but not a rejection", async () => {
    const outcomes: Outcome[] = ["resets", "resets", "works", "resets", "works", "rejects", "works"];
    const store = storeWith(() => outcomes.shift() ?? "stalls");
    expect(await settled(store.list("files/"))).toEqual([]);
    await settled(store.put("files/a", Uint8Array.of(1)));
    await expect(settled(store.list("files/"))).rejects.toThrow("AccessDenied");
    expect(outcomes).toEqual(["works"]);
  });

  test("stops retrying during an outage, until a request succeeds", async () => {
    const script = vi.fn<Script>(() => "resets");
    const store = storeWith(script);
    for (const _ of [1, 2, 3]) await expect(settled(store.list("files/"))).rejects.toThrow();
    expect(script).toHaveBeenCalledTimes(5 + 1 + 1);
    for (const outcome of ["works", "resets", "works"] as const) script.mockReturnValueOnce(outcome);
    for (const _ of [1, 2]) expect(await settled(store.list("files/"))).toEqual([]);
  });

  test("lets sweeps erase other files while one stalls, and then report that one", async () => {
    const script = vi.fn<Script>((request) => (request.includes("stuck") ? "stalls" : "works"));
    const [store, sweeper, began] = [storeWith(script), new FileSweeper(), Date.now()];
    const sweep = (...ids: string[]) => settled(sweeper.sweep(store, ids.map(deletedFile), Date.now()));
    const emptied = (...ids: string[]) => ids.map((id) => ({ file_id: id, emptied: true }));
    expect(await sweep("first", "stuck", "last")).toMatchObject({ files: emptied("first", "last") });
    expect(await sweep("stuck")).toBeUndefined();
    expect(await sweep("stuck", "later")).toMatchObject({ files: emptied("later") });
    expect(Date.now() - began).toBeLessThan(5_000);
    expect(script.mock.calls.filter(([request]) => request.includes("stuck"))).toHaveLength(1);

    await vi.advanceTimersByTimeAsync(120_000);
    // The result has the time of its own sweep, because it says nothing about parts that arrived later.
    expect(await sweep("stuck")).toEqual({
      type: "sweep-files",
      began,
      files: [{ file_id: "stuck", emptied: false, failed: true }],
      error: expect.stringContaining("no response"),
    });
  });

  test("receives the deletions of at most two files at a time", async () => {
    const script = vi.fn<Script>(() => "stalls");
    const sweeping = new FileSweeper().sweep(storeWith(script), ["a", "b", "c"].map(deletedFile), 0);
    expect(await settled(sweeping)).toMatchObject({ files: [{ file_id: "b", failed: true }] });
    expect(script).toHaveBeenCalledTimes(2);
  });
});

test("a sweep reports a slow deletion once it ends, so that the next one can move to the background", async () => {
  const store = s3With(async (url) => {
    await new Promise((resolve) => setTimeout(resolve, url.includes("slow") ? 3_000 : 1_500));
    return new Response(url.includes("stuck") ? new ReadableStream() : EMPTY_LISTING);
  });
  const [sweeper, began] = [new FileSweeper(), Date.now()];
  let due = ["slow", "quick", "stuck", "last"];
  while (due.includes("last")) {
    const command = await settled(sweeper.sweep(store, due.map(deletedFile), Date.now()));
    due = due.filter((id) => !JSON.stringify(command ?? "").includes(`"${id}"`));
  }
  expect(due).toEqual(["stuck"]);
  expect(Date.now() - began).toBeLessThan(10_000);
});

test.for([
  EMPTY_LISTING.slice(0, 10),
  EMPTY_LISTING.slice(0, -5),
  "<ListBucketResult></ListBucketResult>",
  EMPTY_LISTING.replace("false", "true"),
])("an S3 listing that doesn't say that it is complete isn't empty: %s", async (xml) => {
  await expect(settled(s3With(async () => new Response(xml)).list("files/"))).rejects.toThrow("ended early");
});

test("an upload that the store doesn't accept is reported before its client gives up", async () => {
  vi.stubGlobal("FixedLengthStream", TransformStream.bind(null, {}, {}, {}));
  const stalls: number[] = [];
  const store = s3With(() => new Promise(() => {}));
  const upload = putPart(store, "files/a", new Blob(["a"]).stream(), 1, { onStall: (ms) => stalls.push(ms) });
  await expect(settled(upload)).rejects.toThrow("it has stalled for 120 s");
  expect(stalls[0]).toBeGreaterThan(stall.ms / 2);
  expect(stalls.filter((ms) => ms < stall.ms).length).toBeGreaterThan(15);
});

test("a download of the largest file stays within Cloudflare's subrequest limit, with every retry", async () => {
  // Each part takes its last attempt to be reported missing, and then its last attempt to be found.
  let requests = 0;
  const store = s3With(async () => {
    if (++requests % 5 > 0) throw new Error("Network connection lost.");
    return requests % 10 > 0 ? new Response("<Code>NoSuchKey</Code>", { status: 404 }) : new Response("a");
  });
  const file = { file_id: "a", bytes: 3, part_bytes: 1, parts: ["a", "b", "c"] };
  const pieces = piecesOf(store, file, { offset: 0, length: file.bytes });
  for (const _ of file.parts) expect((await settled(pieces.next())).value).toBeDefined();
  expect(requests).toBe(30);
  const configuration = readFileSync(new URL("../../wrangler.toml", import.meta.url), "utf8");
  const limit = Number(/^subrequests = (.+)$/m.exec(configuration)?.[1]?.replaceAll("_", ""));
  // Leave as much again for the listing and the calls to the replicas.
  expect(2 * PARTS_MAX * (requests / file.parts.length)).toBeLessThan(limit);
});
