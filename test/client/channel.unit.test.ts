/** Checks which failures the channel retries. */
import { runInNewContext } from "node:vm";
import { describe, expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { errorOf, hangUp, respondWith, respondWithError, scriptedServer } from "./scripted-server.ts";

const url = "http://localhost";

test("rethrows the error with which Next.js stops prerendering a page, without a retry", async () => {
  const bailout = Object.assign(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" });
  const fetch = vi.fn(() => Promise.reject(bailout));
  const { tasks } = createClient({ urls: [url, `${url}:81`], fetch, retry_for_ms: 300 });
  await expect(tasks.get("t")).rejects.toBe(bailout);
  expect(fetch).toHaveBeenCalledOnce();
});

test("recognizes a detached fetch by an error from another realm", async () => {
  const fetch = () => Promise.reject(runInNewContext('new TypeError("Illegal invocation")'));
  await expect(createClient({ url, fetch, retry_for_ms: 0 }).tasks.get("t")).rejects.toThrow("detached");
});

describe("after a 401", () => {
  const rejected = respondWithError(401, "unauthorized", false);
  const done = respondWith(200, { task_id: "t", status: "completed", ended: [], not_found: ["t"] });

  /** Returns a client whose token changes each time it is read, and the tokens that the server has seen. */
  async function rotating(handlers: readonly (typeof done)[], token?: () => string) {
    const { url, seen } = await scriptedServer(...handlers);
    let reads = 0;
    const { tasks } = createClient({ url, token: token ?? (() => `t${++reads}`) });
    return { tasks, seen, tokens: () => seen.map(({ headers }) => headers.authorization?.slice(7)) };
  }

  test("a call is repeated with the new token and the same idempotency key", async () => {
    const { tasks, seen, tokens } = await rotating([rejected, done]);
    await tasks.submit("c", {}, { retry_for_ms: 0 });
    expect(tokens()).toEqual(["t1", "t2"]);
    expect(seen[1]?.headers["idempotency-key"]).toBe(seen[0]?.headers["idempotency-key"]);
  });

  test("a call is repeated only once, and other failures don't change its token", async () => {
    const { tasks, tokens } = await rotating([respondWithError(503, "no-leader", true), rejected]);
    expect(await errorOf(tasks.submit("c", {}))).toMatchObject({ code: "unauthorized" });
    expect(tokens()).toEqual(["t1", "t1", "t2"]);
  });

  test.each([
    ["is unchanged", ["a", "a"]],
    ["is invalid", ["a", "b\nc"]],
    ["can't be read", ["a"]],
  ])("a call fails if the token %s", async (_, values) => {
    const { tasks, tokens } = await rotating([rejected, done], () => values.shift() ?? expect.unreachable());
    expect(await errorOf(tasks.wait("t"))).toMatchObject({ code: "unauthorized" });
    expect(tokens()).toEqual(["a"]);
  });

  test.each([
    ["a lost response", hangUp],
    ["an unknown outcome", respondWithError(504, "commit-outcome-unknown", true)],
    ["an internal error", respondWithError(500, "internal", true)],
  ])("a write isn't repeated if it followed %s, but a wait is", async (_, doubtful) => {
    const write = await rotating([doubtful, rejected, done]);
    expect(await errorOf(write.tasks.submit("c", {}))).toMatchObject({ code: "unauthorized" });
    expect(write.tokens()).toEqual(["t1", "t1"]);
    const one = await rotating([doubtful, rejected, done]);
    await one.tasks.wait("t");
    const many = await rotating([doubtful, rejected, done]);
    await many.tasks.waitMany(["t"]).next();
    expect([one.tokens(), many.tokens()]).toEqual(Array(2).fill(["t1", "t1", "t2"]));
  });
});
