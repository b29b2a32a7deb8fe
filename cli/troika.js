#!/usr/bin/env node
import { existsSync, lstatSync, mkdirSync } from "node:fs";
import module from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onNewEnoughNode } from "./select-node.js";

const has = (/** @type {string} */ path) => existsSync(new URL(path, import.meta.url));
const inClone = has("./main.ts");
const main = inClone ? "./main.ts" : "../dist/package/cli/main.js";

/**
 * Enables Node's compile cache. Type stripping and compilation dominate a command's CPU time, and the cache
 * cuts it from 1.7 s to 0.8 s. Node executes the cached code, so we skip it if another user, such as a
 * service, owns or can write to the directory.
 */
function enableOwnCompileCache() {
  const directory = join(tmpdir(), `node-compile-cache-${process.getuid?.() ?? ""}`);
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const { uid, mode } = lstatSync(directory);
    if (uid === process.getuid?.() && (mode & 0o022) === 0) module.enableCompileCache(directory);
  } catch {
    // The command also works without a cache.
  }
}

if (inClone && !has("../node_modules/wrangler/package.json")) {
  console.error("troika: Troika's dependencies aren't installed. Run `npm ci` first.");
  process.exitCode = 1;
} else if (!has(main)) {
  console.error(
    "troika: The package hasn't been built, because it was installed from Git without its `prepare` script. Allow that script, or install the tarball from `npm pack`.",
  );
  process.exitCode = 1;
} else {
  await onNewEnoughNode(() => {
    enableOwnCompileCache();
    return import(main);
  });
}
