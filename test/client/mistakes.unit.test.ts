/** Checks that mistakes are also explained under Jest, where Node's own values come from another realm. */
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient, parseExactJson } from "../../src/client/index.ts";
import { errorOf, respondWith, scriptedServer } from "./scripted-server.ts";

test("rejects an input that is a promise from another realm", async () => {
  const { tasks } = createClient({ url: "http://localhost", fetch: async () => Response.json({}) });
  const input = runInNewContext("Promise.resolve({ a: 1 })");
  await expect(tasks.submit("c", { input })).rejects.toThrow("await it first");
});

test("explains a wrong encoding, although the decoder's error is from another realm", () => {
  vi.stubGlobal("TypeError", runInNewContext("TypeError"));
  onTestFinished(() => void vi.unstubAllGlobals());
  expect(() => parseExactJson(Uint8Array.of(0x22, 0xe9, 0x22))).toThrow("must be encoded as UTF-8");
});

test("explains an async token function, but only if the cluster needs a token", async () => {
  const { url } = await scriptedServer(
    respondWith(200, { task_id: "t" }),
    respondWith(401, { code: "unauthorized", retryable: false }),
  );
  const { tasks } = createClient({ url, token: (async () => "secret") as never });
  expect(await tasks.get("t")).toEqual({ task_id: "t" });
  expect(await errorOf(tasks.get("t"))).toMatchObject({
    code: "unauthorized",
    status: 401,
    message: expect.stringContaining("synchronous"),
  });
});
