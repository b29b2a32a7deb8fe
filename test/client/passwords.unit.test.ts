import { execFile } from "node:child_process";
import { inspect, promisify } from "node:util";
import { expect, test, vi } from "vitest";
import { addresses } from "../../process/addresses.ts";
import { addresses as listed } from "../../src/client/channel.ts";
import { type ClientOptions, createClient } from "../../src/client/index.ts";
import { errorOf, respondWith, scriptedServer } from "./scripted-server.ts";

const ADDRESS = "http://ann:hunter2@localhost:1";
/** A custom `fetch`, whose errors quote the address. */
const wrapped: typeof fetch = (...request) => fetch(...request);

test.each<[string, ClientOptions]>([
  ["Node's fetch", { url: ADDRESS }],
  ["a custom fetch", { url: ADDRESS, fetch: wrapped }],
  ["a password that fetch escapes", { url: "http://ann:hunter2 é@x@localhost:1", fetch: wrapped }],
  ["a password with a slash", { url: "http://ann:a/hunter2@localhost:1" }],
  ["such a password and a token", { url: "http://ann:a/hunter2@localhost:1", token: "t" }],
  ["a password with a comma", { url: "http://ann:hunter2,b/c@localhost:1", token: "t" }],
  ["an address without a scheme", { url: "ann:hunter2@localhost:1" }],
  [
    "a page at an address whose password has a slash",
    { url: "http://ann:a@hunter2/b@localhost:1", fetch: async () => new Response("", { status: 403 }) },
  ],
  ["another server's page", { url: ADDRESS, fetch: async () => new Response("", { status: 403 }) }],
  ["a page that quotes it", { url: ADDRESS, fetch: async (url) => new Response(`${url}`, { status: 403 }) }],
])("with %s, neither the error nor its cause contains the password", async (_, options) => {
  const error = await errorOf(createClient({ ...options, retry_for_ms: 0 }).tasks.get("t"));
  expect(inspect(error, { depth: 9 })).not.toContain("hunter2");
});

test("with a proxy, the error for an invalid address doesn't contain its password", async () => {
  const program = `
    import { createClient } from "${new URL("../../src/client/index.ts", import.meta.url)}";
    const client = createClient({ url: "http://ann:a/hunter2@localhost:1", retry_for_ms: 0 });
    await client.tasks.get("t").catch(console.log);`;
  const env = { NODE_USE_ENV_PROXY: "1", HTTP_PROXY: (await scriptedServer(respondWith(502))).url };
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], {
    env,
  });
  expect(stdout).not.toContain("hunter2");
  expect(stdout).toContain("cannot reach http://…@localhost:1");
});

test("the warning about plain HTTP doesn't take the start of a password for a host", ({ onTestFinished }) => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  createClient({ url: "http://ann:a@hunter2/b@troika.example", token: "t" });
  expect(warn.mock.calls).toEqual([[expect.stringContaining("is sent to http://…@troika.example without")]]);
});

test("a custom fetch still receives the password", async () => {
  const { url } = await scriptedServer(respondWith(200, { task_id: "t" }));
  const asked: unknown[] = [];
  const client = createClient({
    url: ADDRESS,
    fetch(address) {
      asked.push(address);
      return fetch(url);
    },
  });
  await client.tasks.get("t");
  expect(asked).toEqual([`${ADDRESS}/api/v1/tasks/t`]);
});

test("a list of addresses is split only at the commas between them", () => {
  const urls = ["http://localhost:1", "http://ann:a,b@localhost:2", "http://bob:c@localhost:3", "/troika"];
  expect(listed({ url: urls.join(", ") })).toEqual(urls);
});

test.each(["ann:hunter2@host", "htps://ann:hunter2@host", "https://ann:hunter2,b@host"])(
  "the CLI and the pool reject %s without printing the password",
  (url) => {
    expect(() => addresses("TROIKA_URL", url)).toThrow(/^(?!.*hunter2).*…@host/);
  },
);
