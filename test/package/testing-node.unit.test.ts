import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";

/** Imports `troika/testing` in a process that claims to be Node 20, where Miniflare crashes as it loads. */
const ON_NODE_20 = `
import { registerHooks } from "node:module";
Object.defineProperty(process.versions, "node", { value: "20.20.2" });
registerHooks({
  load: (url, context, next) =>
    url.includes("/node_modules/miniflare/")
      ? { format: "module", source: "export let Log, LogLevel, Miniflare; throw new Error('undici');", shortCircuit: true }
      : next(url, context),
});
await import("${new URL("../../testing/index.ts", import.meta.url)}").catch(({ message }) => console.log(message));
`;

test("on Node 20, troika/testing reports which Node it needs before it loads Miniflare", () => {
  const args = ["--input-type=module", "--eval", ON_NODE_20];
  expect(spawnSync(process.execPath, args, { encoding: "utf8" }).stdout).toBe(
    "troika/testing needs Node 22 (from 22.19) or Node 24.5 or later, but this is Node 20.20.2. Run your tests on a newer Node.\n",
  );
});
