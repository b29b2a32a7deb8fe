import { globSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { LAYERS, layerOf } from "./test/support/layers.ts";
import { Skips } from "./test/support/skips.ts";

// What Node has compiled once, every process of the tests and every one that they start takes from there.
process.env.NODE_COMPILE_CACHE ??= fileURLToPath(new URL("node_modules/.cache/node", import.meta.url));

/** Their tests leave nothing in modules that another file could notice, so all files share what was imported. */
const PURE = /^test\/(raft|state-machine|proofs|api|dashboard|simulation)\//;

const files = globSync("{test,bench}/**/*.test.ts", { cwd: import.meta.dirname });
const projectOf = (file: string): string =>
  layerOf(file) === "unit" && PURE.test(file) ? "unit-pure" : layerOf(file);

/** A file for the results as JSON. */
const { TEST_REPORT } = process.env;

export default defineConfig({
  test: {
    globalSetup: ["test/support/bundles.ts"],
    // These end only what hangs: on a busy machine a single proof can take half a minute.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    // A process that is paused for a second would exceed the default.
    expect: { poll: { timeout: 15_000 } },
    // Two cores: more workers than that make clusters miss their heartbeats for want of a CPU.
    maxWorkers: 2,
    // Concurrent tests start a cluster each.
    maxConcurrency: 3,
    reporters: ["default", new Skips(), ...(TEST_REPORT ? ["json"] : [])],
    ...(TEST_REPORT && { outputFile: TEST_REPORT }),
    projects: [...LAYERS, "unit-pure"].map((name) => ({
      extends: true,
      test: {
        name,
        include: files.filter((file) => projectOf(file) === name),
        isolate: name !== "unit-pure",
      },
    })),
  },
});
