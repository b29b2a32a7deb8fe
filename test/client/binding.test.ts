/**
 * Tests what the client sends through a service binding in workerd. The test for examples/worker uses a
 * binding to a real cluster.
 */
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { Log, LogLevel, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";

const CALLER = `
import { createClient } from "./index.ts";
export default {
  async fetch(request, env) {
    const options = {
      "/binding": { binding: env.TROIKA },
      "/address": { binding: env.TROIKA, url: "http://localhost" },
      "/unbound": { fetch: env.TROIKA.fetch, url: "https://troika" },
    }[new URL(request.url).pathname];
    const session = createClient({ ...options, token: "ann" }).session();
    return Response.json(await session.catch(({ retryable, message }) => ({ retryable, message })));
  },
};`;
const ECHO = `export default {
  fetch: ({ url, headers }) => Response.json({ request_id: "r", url, token: headers.get("authorization") }),
};`;

const workerOf = (name: string, contents: string) => ({
  name,
  compatibilityDate: "2026-11-01",
  manifest: {
    mainModule: "main.js",
    modulesRoot: "/",
    modules: { "main.js": { type: "esm" as const, contents } },
  },
});

let miniflare: Miniflare;
beforeAll(async () => {
  const stdin = { contents: CALLER, resolveDir: fileURLToPath(new URL("../../src/client", import.meta.url)) };
  const { outputFiles } = await build({ stdin, bundle: true, format: "esm", write: false });
  const caller = workerOf("caller", outputFiles[0]?.text ?? "");
  miniflare = new Miniflare({
    cf: false,
    log: new Log(LogLevel.NONE),
    telemetry: { enabled: false },
    workers: [
      { config: { ...caller, env: { TROIKA: { type: "worker", worker: "echo" } } } },
      { config: workerOf("echo", ECHO) },
    ],
  });
});
afterAll(() => miniflare.dispose());

const call = async (path: string) => (await miniflare.dispatchFetch(`http://localhost${path}`)).json();

test("a binding needs no URL, and uses localhost only if the caller specifies it", async () => {
  expect(await call("/binding")).toMatchObject({ url: "https://troika/api/v1/session", token: "Bearer ann" });
  expect(await call("/address")).toMatchObject({ url: "http://localhost/api/v1/session" });
});

test("an unbound `fetch` causes a non-retryable error that suggests the `binding` option", async () => {
  expect(await call("/unbound")).toEqual({
    retryable: false,
    message: expect.stringContaining("binding: env."),
  });
});
