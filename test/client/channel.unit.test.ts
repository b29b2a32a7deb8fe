/** Checks which failures the channel retries, and what its errors reveal. */
import { runInNewContext } from "node:vm";
import { expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";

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
