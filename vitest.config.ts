import { globSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { SETTINGS } from "./cli/commands/pool-settings.ts";
import { CRITICAL } from "./cli/project/critical-settings.ts";
import { unknownNames } from "./src/config/unknown-names.ts";
import { STAND_INS } from "./test/replica/stand-ins/aliases.ts";
import { Durations } from "./test/support/durations.ts";
import { layerOf } from "./test/support/layers.ts";
import { MAX_TEST_WORKERS } from "./test/support/ports.ts";
import { Skips } from "./test/support/skips.ts";
import { SlowestFirst } from "./test/support/slowest-first.ts";

// The commands under test would obey or refuse the caller's own settings, and anything that resembles one.
const settings = [
  "TROIKA_TOKEN",
  "TROIKA_SEAL",
  "TROIKA_CIRCUITS",
  "MASTER_URL",
  ...CRITICAL,
  ...SETTINGS.map(([name]) => name),
];
for (const name of settings) delete process.env[name];
for (const { name, meant } of unknownNames(process.env, settings)) if (meant) delete process.env[name];

// Share Node's compile cache among all test processes and their children.
process.env.NODE_COMPILE_CACHE ??= fileURLToPath(new URL("node_modules/.cache/node", import.meta.url));

/**
 * Test files that can share loaded modules, because they leave no module state behind. Files that replace a
 * module are excluded separately.
 */
const SHARING =
  /^test\/(raft|state-machine|proofs|api|dashboard|replica|cluster|cli|client|files|backup|upgrade|docs)\/|^test\/router\/.*\.cluster\./;
const REPLACES_A_MODULE = /\bvi\.(mock|doMock)\(|\binstallPoseidon\b/;
/** Test files that get their own process, in which Node loads them without Vite. */
const NATIVE =
  /^test\/(simulated-fleet|failover)\/|^test\/tokens\/(configured-tokens|routers|simulation)\.cluster/;
/** Like `NATIVE`: these run so much of the prover's code that Vite would cost more than a new process. */
const NATIVE_PROVER = /^test\/prover\/groth16\/(agreement|derivation)\.unit\./;

/**
 * Assigns a test file to a Vitest project. Starting a process per file costs almost a second, so files in
 * `…-shared` projects share both processes and modules. Files in `unit-reloaded` share processes, but reload
 * our modules.
 */
function projectOf(file: string): string {
  const layer = layerOf(file);
  if (REPLACES_A_MODULE.test(readFileSync(new URL(file, import.meta.url), "utf8"))) return layer;
  if (NATIVE.test(file) || NATIVE_PROVER.test(file)) return `${layer}-native`;
  if (file.startsWith("test/replica/") && layer !== "unit") return `${layer}-native-shared`;
  if (SHARING.test(file)) return `${layer}-shared`;
  return layer === "unit" ? "unit-reloaded" : layer;
}

/**
 * Returns whether Node loads a project directly, which is faster because Vite slows down every access to an
 * import. The tests of such a project can't replace a module or its exports.
 */
function isNative(project: string): boolean {
  return project === "unit-shared" || project.includes("-native");
}

/** Trials set TRIAL_FILE to run a file that isn't part of the regular test suite. */
const { TRIAL_FILE = "{test,bench/test}/**/*.test.ts" } = process.env;
const projects = Map.groupBy(
  globSync(TRIAL_FILE, { cwd: import.meta.dirname, exclude: ["**/node_modules"] }),
  projectOf,
);

/** If set, the path to which the results are written as JSON. */
const { TEST_REPORT } = process.env;

export default defineConfig({
  test: {
    alias: STAND_INS,
    globalSetup: ["test/support/bundles.ts"],
    // These timeouts are only meant to catch hangs. On a busy machine, a single proof can take half a minute.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    // With the default timeout, a process that stalls for one second would fail the test.
    expect: { poll: { timeout: 15_000 } },
    // Allow two cores per test file, so that its cluster has one too. Tests often wait for timers, so a small
    // machine needs three files at a time to keep its cores busy.
    maxWorkers: Math.min(MAX_TEST_WORKERS, Math.max(3, Math.floor(availableParallelism() / 2))),
    // Keep this low, because each concurrent test starts its own cluster.
    maxConcurrency: 3,
    sequence: { sequencer: SlowestFirst },
    // V8 reports coverage only for code that runs in Vitest's own processes, which excludes workerd.
    coverage: {
      include: ["src/{raft,state-machine,replica}/**/*.ts"],
      reporter: ["text", "html", "json"],
      reportsDirectory: "dist/coverage",
      reportOnFailure: true,
    },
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
        setupFiles: [
          ...(TEST_REPORT ? ["test/support/cpu-time.ts"] : []),
          ...(name === "unit-reloaded" ? ["test/support/reload.ts"] : []),
          ...(name.includes("-native") ? ["test/replica/stand-ins/register.ts"] : []),
        ],
        ...(isNative(name) && {
          experimental: { viteModuleRunner: false, nodeLoader: false },
        }),
      },
    })),
  },
});
