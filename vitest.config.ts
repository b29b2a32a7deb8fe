import { globSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { Durations } from "./test/support/durations.ts";
import { layerOf } from "./test/support/layers.ts";
import { MAX_TEST_WORKERS } from "./test/support/ports.ts";
import { Skips } from "./test/support/skips.ts";
import { SlowestFirst } from "./test/support/slowest-first.ts";

// What Node has compiled once, every process of the tests and every one that they start takes from there.
process.env.NODE_COMPILE_CACHE ??= fileURLToPath(new URL("node_modules/.cache/node", import.meta.url));

/** Their tests leave nothing in modules that another file could notice, unless they replace a module. */
const SHARING =
  /^test\/(raft|state-machine|proofs|api|dashboard|replica|cluster|cli|client|files|backup|upgrade|docs)\/|^test\/router\/.*\.cluster\./;
const REPLACES_A_MODULE = /\bvi\.(mock|doMock)\(|\b(sharedThread|installPoseidon)\b/;
/** Node loads these itself, because Vite makes each use of an import slower. So they cannot use `vi.mock`. */
const NATIVE = /^test\/simulated-fleet\//;

/**
 * A process of its own costs a file most of a second. So the files of a project `…-shared` share processes and modules,
 * and those of `unit-reloaded` share processes, but load our modules again.
 */
function projectOf(file: string): string {
  const layer = layerOf(file);
  if (REPLACES_A_MODULE.test(readFileSync(new URL(file, import.meta.url), "utf8"))) return layer;
  if (NATIVE.test(file)) return `${layer}-native`;
  if (SHARING.test(file)) return `${layer}-shared`;
  return layer === "unit" ? "unit-reloaded" : layer;
}

/** A trial names its own file, which is in no layer. */
const { TRIAL_FILE = "{test,bench/test}/**/*.test.ts" } = process.env;
const projects = Map.groupBy(
  globSync(TRIAL_FILE, { cwd: import.meta.dirname, exclude: ["**/node_modules"] }),
  projectOf,
);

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
    // A test's cluster needs a core beside the test, or it misses its heartbeats.
    maxWorkers: Math.min(MAX_TEST_WORKERS, Math.max(2, Math.floor(availableParallelism() / 2))),
    // Concurrent tests start a cluster each.
    maxConcurrency: 3,
    sequence: { sequencer: SlowestFirst },
    silent: "passed-only",
    reporters: [
      "default",
      new Skips(),
      ...(TEST_REPORT ? ["json", new Durations(`${TEST_REPORT}.durations`)] : []),
    ],
    ...(TEST_REPORT && { outputFile: TEST_REPORT }),
    projects: Array.from(projects, ([name, include]) => ({
      extends: true,
      test: {
        name,
        include,
        isolate: !/-(shared|reloaded)$/.test(name),
        setupFiles: name === "unit-reloaded" ? ["test/support/reload.ts"] : [],
        ...(name.endsWith("-native") && { experimental: { viteModuleRunner: false, nodeLoader: false } }),
      },
    })),
  },
});
