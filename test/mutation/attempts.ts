/**
 * Runs the test that should detect an injected fault. Each run has its own process, because a fault can cause
 * an infinite loop.
 */
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { BUNDLES } from "../support/bundles.ts";
import { killGroup, killGroupOnExit, removeOnExit } from "../support/children.ts";
import type { Killer, Mutation } from "./mutation.ts";

export type Attempt =
  | { readonly type: "killed"; readonly by: string }
  | { readonly type: "survived" }
  /** The attempt was inconclusive, because no test ran or the run timed out. */
  | { readonly type: "failed"; readonly why: string };

export interface Finding {
  readonly seed?: number;
  readonly invariant?: string;
}

interface Exit {
  readonly code: number | null;
  readonly output: string;
}

interface TestResult {
  readonly title: string;
  readonly status: string;
  readonly failureMessages: readonly string[];
}

interface Report {
  readonly testResults: readonly {
    readonly name: string;
    readonly message: string;
    readonly assertionResults: readonly TestResult[];
  }[];
}

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const FAULT_LIMIT_MS = 180_000;
/**
 * The timeout for the baseline run. It is longer, because that run includes the tests for many faults and
 * isn't expected to hang.
 */
const SOUND_LIMIT_MS = 1_800_000;

/** Many tests mostly wait, so three runs keep two cores busy. */
export const CONCURRENCY = 3;
/**
 * Each run has its own block of ports. Otherwise, a port conflict could fail a test and look like a detected
 * fault.
 */
const freePortBlocks = Array.from(
  { length: CONCURRENCY },
  (_, nth) => Number(process.env.FIRST_PORT_BLOCK ?? 0) + nth,
);

/** The runs share Node's compile cache and the unmutated Worker bundles. */
const CACHES = {
  NODE_COMPILE_CACHE: join(ROOT, "node_modules/.cache/node"),
  [BUNDLES]: removeOnExit(mkdtempSync(join(tmpdir(), "troika-bundles-"))),
};

/** Runs Node in the project's root, and returns its exit code and output. Throws on a timeout. */
function node(args: readonly string[], mutation?: string): Promise<Exit> {
  const block = freePortBlocks.pop();
  if (block === undefined) throw new Error(`more than ${CONCURRENCY} runs at once`);
  const child = spawn(process.execPath, args, {
    cwd: ROOT,
    env: { ...CACHES, ...process.env, FIRST_PORT_BLOCK: `${block}`, MUTATION: mutation },
    stdio: ["ignore", "pipe", "pipe"],
    // Use a separate process group, so that we can kill its workers too.
    detached: true,
  });
  killGroupOnExit(child);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8");
    stream.on("data", (text: string) => {
      output += text;
    });
  }
  const limitMs = mutation === undefined && !args.includes("--mutation") ? SOUND_LIMIT_MS : FAULT_LIMIT_MS;
  return new Promise<Exit>((resolve, reject) => {
    const limit = setTimeout(() => {
      killGroup(child);
      reject(new Error(`no end within ${limitMs / 1_000} s`));
    }, limitMs);
    child.on("error", reject);
    child.on("close", (code) => {
      clearTimeout(limit);
      resolve({ code, output });
    });
  }).finally(() => freePortBlocks.push(block));
}

/** Runs the tests in `files` and returns their results. `pattern` filters them by full name. */
async function vitest(
  files: readonly string[],
  pattern?: RegExp,
  mutation?: string,
): Promise<Report["testResults"]> {
  const directory = mkdtempSync(join(tmpdir(), "mutation-"));
  const outcome = join(directory, "report.json");
  try {
    const { output } = await node(
      [
        "node_modules/vitest/vitest.mjs",
        "run",
        ...["--config", "test/mutation/vitest.config.ts", "--configLoader", "native"],
        ...["--reporter", "json", "--outputFile", outcome],
        // The group keeps a title that starts with a dash from being parsed as an option.
        ...(pattern === undefined ? [] : ["--testNamePattern", `(?:${pattern.source})`]),
        ...files,
      ],
      mutation,
    );
    try {
      return (JSON.parse(readFileSync(outcome, "utf8")) as Report).testResults;
    } catch {
      throw new Error(`vitest left no report:\n${output}`);
    }
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Converts a killer's title to a regular expression, in which placeholders such as `%s` match any text. */
export function patternOf(title: string): RegExp {
  const literal = title.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
  return new RegExp(`${literal.replace(/%[sidj]|\\\$[a-z_]+/g, ".+")}$`);
}

/** Checks that all killers succeed without a fault; returns the reasons for those that do not. */
export async function checkBaseline(killers: readonly Killer[]): Promise<readonly string[]> {
  const tests = killers.filter((killer) => killer.type === "test");
  const titles = new RegExp(tests.map(({ title }) => patternOf(title).source).join("|"));
  const shares = Map.groupBy(new Set(tests.map(({ file }) => file)), (_, nth) => nth % CONCURRENCY);
  const results = (await Promise.all(Array.from(shares.values(), (files) => vitest(files, titles)))).flat();
  const complaints: string[] = [];
  for (const { file, title } of tests) {
    const found = (results.find(({ name }) => name.endsWith(`/${file}`))?.assertionResults ?? []).filter(
      (test) => patternOf(title).test(test.title),
    );
    if (found.length === 0) complaints.push(`${file} has no test "${title}"`);
    else if (found.some(({ status }) => status === "skipped"))
      complaints.push(`"${title}" didn't run. To see what it needs, run: npx vitest run ${file}`);
    else if (found.some(({ status }) => status !== "passed")) complaints.push(`"${title}" fails by itself`);
  }
  const seeds = Math.max(0, ...killers.map((killer) => (killer.type === "simulator" ? killer.seeds : 0)));
  const { seed, invariant } = await runSimulator(seeds);
  if (seed !== undefined) complaints.push(`seed ${seed} by itself breaks "${invariant}"`);
  return complaints;
}

/** Runs the simulator with up to `seeds` seeds, and returns the first invariant violation, if any. */
export async function runSimulator(seeds: number, mutation?: Mutation): Promise<Finding> {
  if (seeds === 0) return {};
  const { code, output } = await node([
    "test/mutation/seek.ts",
    ...["--seeds", `${seeds}`],
    ...(mutation === undefined ? [] : ["--mutation", mutation.id]),
  ]);
  if (code !== 0) throw new Error(output);
  return JSON.parse(output) as Finding;
}

/** Like `runSimulator`, but a crash or a timeout also counts as detecting the fault. */
export async function found(seeds: number, mutation: Mutation): Promise<Finding> {
  try {
    return await runSimulator(seeds, mutation);
  } catch (error) {
    return { invariant: error instanceof Error ? error.message : String(error) };
  }
}

export async function attempt(mutation: Mutation): Promise<Attempt> {
  const { id, killer } = mutation;
  try {
    if (killer.type === "simulator") {
      const { seed, invariant } = await runSimulator(killer.seeds, mutation);
      return seed === undefined ? { type: "survived" } : { type: "killed", by: `seed ${seed}: ${invariant}` };
    }
    const [suite] = await vitest([killer.file], patternOf(killer.title), id);
    const ran = (suite?.assertionResults ?? []).filter(({ status }) => status !== "skipped");
    if (ran.length === 0) return { type: "failed", why: suite?.message || "no test ran" };
    const failed = ran.find(({ status }) => status === "failed");
    if (failed === undefined) return { type: "survived" };
    return { type: "killed", by: failed.failureMessages[0]?.split("\n")[0] ?? failed.title };
  } catch (error) {
    return { type: "failed", why: error instanceof Error ? error.message : String(error) };
  }
}
