/** The cases that every file store must pass. */
import { expect, test } from "vitest";
import { seededBytes, sha256Of } from "./support.ts";

export const STORE_WORKER = new URL("store-worker.ts", import.meta.url);

export function callStore(
  url: string,
  method: string,
  given: object,
  body: Uint8Array | ReadableStream | string = "",
): Promise<Response> {
  return fetch(`${url}/${method}?with=${encodeURIComponent(JSON.stringify(given))}`, {
    method: "POST",
    duplex: "half",
    body,
  });
}

/**
 * Defines the tests for one store.
 *
 * @param url Returns the URL of a running {@link STORE_WORKER}.
 */
export function storeSuite(url: () => string): void {
  const put = async (key: string, body: Uint8Array, bytes = body.length) =>
    (await callStore(url(), "put", { key, bytes }, body)).text();
  const get = (key: string, range?: object) => callStore(url(), "get", { key, range });
  const list = async (key: string) =>
    ((await (await callStore(url(), "list", { key })).json()) as string[]).sort();

  test.for([1, 70_001, 9_000_000])(
    "an object of %i bytes can be read as soon as it is stored",
    async (size) => {
      const bytes = seededBytes("whole", size);
      expect(await put(`whole/${size}.a`, bytes)).toBe("");
      expect(sha256Of(await (await get(`whole/${size}.a`)).bytes())).toBe(sha256Of(bytes));
    },
  );

  test("a range read returns exactly the requested bytes", async () => {
    const bytes = seededBytes("ranges", 1_000);
    await put("ranges/0", bytes);
    for (const [offset, length] of [
      [0, 1],
      [999, 1],
      [17, 500],
      [0, 1_000],
    ] as const)
      expect(await (await get("ranges/0", { offset, length })).bytes()).toEqual(
        bytes.slice(offset, offset + length),
      );
  });

  test("a missing object isn't reported as a store failure", async () => {
    expect((await get("none/0")).status).toBe(404);
    expect((await get("none/0", { offset: 0, length: 1 })).status).toBe(404);
    expect(await list("none/")).toEqual([]);
  });

  test.for([999, 1_001])(
    "nothing is stored if the body has %i bytes instead of the declared 1000",
    async (size) => {
      expect(await put(`broken/${size}`, seededBytes("broken", size), 1_000)).toContain("Error");
      expect(await list("broken/")).toEqual([]);
    },
  );

  test("a stalled upload is aborted as the client's fault, and stores nothing", async () => {
    const body = new ReadableStream({ start: (stream) => stream.enqueue(seededBytes("slow", 5)) });
    const response = await callStore(url(), "put", { key: "slow/0", bytes: 10, ms: 1_000 }, body);
    expect(response.status).toBe(503);
    expect(await list("slow/")).toEqual([]);
  });

  test("listings filter by prefix, and deleted objects disappear immediately", async () => {
    for (const key of ["l/a/0.x", "l/a/1.x", "l/a/2.x", "l/ab/0.x"]) await put(key, seededBytes(key, 3));
    expect(await list("l/a/")).toEqual(["l/a/0.x", "l/a/1.x", "l/a/2.x"]);
    for (const keys of [[], ["l/a/0.x", "l/a/never", "l/a/2.x"], ["l/a/0.x"]])
      expect((await callStore(url(), "delete", {}, JSON.stringify(keys))).status).toBe(200);
    expect(await list("l/")).toEqual(["l/a/1.x", "l/ab/0.x"]);
    expect((await get("l/a/0.x")).status).toBe(404);
  });
}
