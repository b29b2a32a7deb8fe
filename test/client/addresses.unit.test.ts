/** Tests which addresses the client, the CLI and the pool accept. No test here opens a connection. */
import { inspect } from "node:util";
import { expect, test, vi } from "vitest";
import { addresses } from "../../process/addresses.ts";
import { type ClientOptions, createClient } from "../../src/client/index.ts";

const fetch = () => expect.unreachable();

/** Returns everything that a logger would print about the error that `create` throws. */
function rejectionOf(create: () => unknown): string {
  try {
    create();
  } catch (error) {
    return inspect(error, { depth: 9 });
  }
  return "accepted";
}

const client = (options: ClientOptions): string => rejectionOf(() => createClient({ fetch, ...options }));
const setting = (url: string): string => rejectionOf(() => addresses("TROIKA_URL", url));

test.each([
  "https://ann:hunter2@localhost:1",
  "ann:hunter2@localhost:1",
  "https://hunter2:1/a@localhost:1",
  "https://hunter2:1#a@localhost:1",
  "http://hunter2:1,a@localhost:1",
  "htps://hunter2,a@localhost:1",
])("%s is rejected without being printed", (url) => {
  for (const rejection of [client({ url }), client({ urls: url.split(",") }), setting(url)]) {
    expect(rejection).toMatch(/contains "@".*%40/);
    expect(rejection).not.toContain("hunter2");
  }
});

test.each([
  "http://troika.invalid:8080",
  "HTTP://troika.invalid",
  "http:troika.invalid",
  "ht\ttp://troika.invalid",
  "http://localhost.invalid",
  "http://troika.invalid\\.localhost",
  "https://troika.invalid,http://troika.invalid",
])("%s is rejected as plain HTTP to another machine, even without a token", (url) => {
  for (const rejection of [client({ url }), setting(url)])
    expect(rejection).toMatch(/plain HTTP.*https:\/\//);
});

test.each([
  "https://troika.invalid/a%40b",
  "http://localhost:8080",
  "http://troika.localhost",
  "http://127.1.2.3",
  "http://[::1]:1",
])("%s is accepted", (url) => {
  expect([client({ url, token: "t" }), setting(url)]).toEqual(["accepted", "accepted"]);
});

test("a service binding may have any host, because it doesn't use the network", () => {
  expect(client({ url: "http://troika.invalid", binding: { fetch } })).toBe("accepted");
});

test("a relative address is judged by the page's own", ({ onTestFinished }) => {
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal("location", new URL("https://app.invalid/page"));
  expect(client({ url: "/troika" })).toBe("accepted");
  vi.stubGlobal("location", new URL("http://app.invalid/page"));
  expect(client({ url: "/troika" })).toMatch(/plain HTTP/);
});
