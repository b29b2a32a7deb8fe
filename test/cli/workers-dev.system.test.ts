/** Checks that deploying never turns the workers.dev address on or off unless the configuration says so. */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { openProject } from "../support/cloudflare-project.ts";

const LONG = { timeout: 120_000 };
const DOMAIN = 'routes = [{ pattern = "queue.example.com", custom_domain = true }]';

async function deployedWith(lines: string, isOn: boolean) {
  const { root, account, read, deploy } = await openProject("tiny");
  const text = `${lines}\n${read("wrangler.toml")}`;
  writeFileSync(join(root, "wrangler.toml"), text);
  account.scripts.set("troika", [{ type: "durable_object_namespace", name: "REPLICA" }]);
  if (!isOn) account.withoutWorkersDev.add("troika");
  const expectUnchanged = () => {
    expect(read("wrangler.toml")).toBe(text);
    expect(readdirSync(root).filter((name) => name.endsWith(".wrangler.json"))).toEqual([]);
  };
  return { account, expectUnchanged, deploy: (...args: string[]) => deploy("--skip-version-check", ...args) };
}

test.for([
  ["a custom domain keeps a live address on", DOMAIN, [], true, true, "stays on"],
  ["so does a domain on the command line", "", ["--domain", "queue.example.com"], true, true, "stays on"],
  ["an address that is off stays off", "", [], false, false, "stays off"],
  ["the configuration can turn it off", `workers_dev = false\n${DOMAIN}`, [], true, false, "Worker troika"],
] as const)("workers.dev: %s", LONG, async ([, lines, args, before, after, printed]) => {
  const { account, expectUnchanged, deploy } = await deployedWith(lines, before);
  const { output } = await deploy(...args);
  expect(!account.withoutWorkersDev.has("troika")).toBe(after);
  expect(output).toContain(printed);
  expectUnchanged();
});

test("nothing is deployed if Cloudflare doesn't report whether workers.dev is enabled", LONG, async () => {
  const { account, deploy } = await deployedWith("", false);
  account.refusal = (method, url) =>
    method === "GET" && url.endsWith("troika/subdomain") ? 10_000 : undefined;
  await expect(deploy()).rejects.toThrow("Set workers_dev to true or false");
  expect(account.bundles.size).toBe(0);
});
