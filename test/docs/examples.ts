/**
 * Extracts the manual's fenced code blocks, and decides which test checks each one. Every example is run
 * unless a rule in this file explains why it can't be.
 */
import { readdirSync, readFileSync } from "node:fs";

export interface Example {
  /**
   * The page's name, such as `usage` or `reference/client`. `README` means the repository's top-level README.
   */
  readonly page: string;
  /** The line number of the opening fence. */
  readonly line: number;
  readonly language: string;
  readonly text: string;
  /** The file that the block is saved to when the page is tested, as set by `<!-- harness: file NAME -->`. */
  readonly saved: string | undefined;
}

const ROOT = new URL("../../", import.meta.url);

/**
 * Pages whose examples aren't tested: the index, three generated pages, and two that list long benchmark
 * commands.
 */
const NO_GUIDES = [
  "README",
  ...["api", "cli", "metrics", "benchmarks", "cost"].map((page) => `reference/${page}`),
];

export const PAGES = [
  "README",
  ...readdirSync(new URL("docs", ROOT), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md"))
    .map((name) => name.slice(0, -".md".length))
    .filter((page) => !NO_GUIDES.includes(page)),
];

export const textOf = (page: string): string =>
  readFileSync(new URL(page === "README" ? "README.md" : `docs/${page}.md`, ROOT), "utf8");

export function examplesOf(page: string, markdown = textOf(page)): readonly Example[] {
  const blocks = markdown.matchAll(/^(<!-- harness: file .+\n+)?( *)```(.*)\n([\s\S]*?)^\2```$/gm);
  return Array.from(blocks, ({ 1: comment = "", 2: indent = "", 3: language = "", 4: text = "", index }) => ({
    page,
    line: markdown.slice(0, index + comment.length).split("\n").length,
    language,
    text: text.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
    saved: /file (\S+)/.exec(comment)?.[1],
  }));
}

/**
 * Splits a shell script into commands. A command continues on the next line after a backslash or inside
 * quotes. An apostrophe in a placeholder such as `<the reader's value>` doesn't start a quote.
 */
export function commandsOf(script: string): readonly string[] {
  const commands =
    script.match(/(?:\\\n|<[a-z][^<>\n]*>|"(?:\\[\s\S]|[^"\\\n])*"|'[^']*'|(?<!\S)#.*|[^\n])+/g) ?? [];
  return commands.filter((command) => !command.startsWith("#"));
}

/** The pages whose transcripts guides.system.test.ts runs, each against a dedicated cluster. */
export const DEPLOYED_GUIDES = [
  "reference/hosts",
  "deploy",
  "operations",
  "security",
  "troubleshooting",
  "circuit-versions",
  "long-running-provers",
  "pipelines",
  "autoscaling",
  "reference/cloudflare",
] as const;

type Exception = readonly [page: string, beginning: string, testOrNeed: string];

/** Examples that need more than a local cluster, each with the test that extracts it from the page. */
export const TESTED_ELSEWHERE: readonly Exception[] = [
  ["containers", "cp -r node_modules/troika/deploy", "test/package/package.test.ts"],
  ["containers", "printf", "test/package/package.test.ts"],
  ["browser", "node examples/browser/start.ts\n", "test/browser/example.test.ts"],
  ["deploy", "import { createClient }", "test/docs/monitor.cluster.test.ts"],
  ["testing", "import { startCluster }", "test/package/package.test.ts"],
  ...["cp -r", "npx wrangler dev", "export TROIKA_URL=", "curl "].map(
    (start) => ["workers", start, "test/package/package.test.ts"] as const,
  ),
  ...["[[r2_buckets]]", "[env.staging]"].map(
    (start) => ["workers", start, "test/docs/workers.test.ts"] as const,
  ),
  ["languages", "import json", "test/clients/manual.system.test.ts"],
  ["languages", "use troika::", "test/clients/manual.system.test.ts"],
  ["languages", "package main", "test/clients/manual.system.test.ts"],
  ["long-running-provers", "import subprocess", "test/clients/helpers.system.test.ts"],
  ["proving-server", "TROIKA_SEAL=", "test/package/client.test.ts"],
  ["proving-server", "import { ClientError", "test/docs/proving-server.system.test.ts"],
  ["noir", "struct Payment", "test/proofs/noir/noir.system.test.ts"],
  ["noir", "balance = ", "test/proofs/noir/noir.system.test.ts"],
  ...["record=", "echo ", "troika import saved"].map(
    (start) => ["reference/backups", start, "test/docs/deleted-proof.system.test.ts"] as const,
  ),
  ["reference/backups", "(", "test/docs/erasure.system.test.ts"],
  ["disaster", "today=", "test/cli/hosts.test.ts"],
  ["reference/formats", "age-keygen", "test/cluster/sealed.system.test.ts"],
];

/**
 * Scripts that contain one of these commands can't run in tests. Each entry also gives the missing
 * prerequisite.
 */
const NEEDS: readonly (readonly [command: RegExp, need: string])[] = [
  [/<your account>|\bwrangler |\btroika deploy\b|host-1\.example\.com/m, "a Cloudflare account"],
  [/^(sudo|scp) |\/etc\/troika\//m, "root on a host"],
  [/^(docker|kubectl) /m, "Docker or Kubernetes"],
  [/^(nargo |RAPIDSNARK=)/m, "an outside toolchain"],
  [/^(npm (install|run) |node (bench|test)\/)/m, "an installation, or a long script of a clone"],
];

/** Other examples that can't run in tests, listed individually with the missing prerequisite. */
export const NOT_RUN: readonly Exception[] = [
  ["containers", "export TROIKA_URL=", "Docker or Kubernetes"],
  ["reference/hosts", "troika serve", "the hosts of its transcript, whose harness starts the same processes"],
  ["native-witness", "circom email.circom", "an outside toolchain"],
  [
    "native-witness",
    "troika circuits add email --zkey email.zkey --public pubkeyHash ",
    "an outside toolchain",
  ],
  [
    "native-witness",
    "troika circuits add email --zkey email.zkey --public pubkeyHash,",
    "an outside toolchain",
  ],
  ["native-witness", "troika pool", "an outside toolchain"],
  ["noir", "troika submit ledger", "an outside toolchain"],
  ["reference/cloudflare", 'import "troika/worker/noir"', "a Cloudflare account"],
  ["one-server", "export TROIKA_URL=", "root on a host"],
  ["sp1", "pub fn main", "an outside toolchain"],
  ["sp1", "(cd examples/sp1/guest", "an outside toolchain"],
  ["reference/cloudflare", 'import "troika/worker/sp1"', "a Cloudflare account"],
  ["sp1", "troika circuits add", "an outside toolchain"],
  ["sp1", "troika pool", "an outside toolchain"],
  ["sp1", "hash=", "an outside toolchain"],
  ["sp1", "export PARENT_VKEY=", "an outside toolchain"],
  ["sp1", "submit() {", "an outside toolchain"],
  ["gnark", "troika circuits add transfer --gnark", "an outside toolchain"],
  ["circuit-versions", "troika start --watch factors.zkey", "a terminal of its own"],
  ["circuit-versions", "troika start --watch age=", "a terminal of its own"],
  ["browser", "node examples/browser/start.ts --wasm", "a terminal of its own"],
  ["browser", "node examples/browser/start.ts --name", "a terminal of its own"],
];

export const isScript = ({ language }: Example): boolean => language === "sh" || language === "bash";

export const matchesException = ({ page, text }: Example, [named, beginning]: Exception): boolean =>
  page === named && text.startsWith(beginning);

/**
 * How an example is checked:
 *
 * - `local`: local-guides.system.test.ts runs it.
 * - `deployed`: guides.system.test.ts or disaster.system.test.ts runs it.
 * - `elsewhere`: the test listed in `TESTED_ELSEWHERE` covers it.
 * - `data`: examples.test.ts validates it against Troika's schema.
 * - `not run`: examples.test.ts only parses its `troika` commands.
 * - `picture`: it is a diagram or an excerpt of output, so there is nothing to check.
 */
export type Check = "local" | "deployed" | "elsewhere" | "data" | "not run" | "picture";

/** Returns how the example is checked, or undefined if no test covers it. */
export function checkOf(example: Example): Check | undefined {
  const { page, language, text, saved } = example;
  if (language === "console" || saved !== undefined)
    return [...DEPLOYED_GUIDES, "disaster"].includes(page) ? "deployed" : "local";
  if (TESTED_ELSEWHERE.some((exception) => matchesException(example, exception))) return "elsewhere";
  if (NOT_RUN.some((exception) => matchesException(example, exception))) return "not run";
  if (isScript(example)) return NEEDS.some(([command]) => command.test(text)) ? "not run" : "local";
  if (language === "ts" || language === "js") return "local";
  if (["json", "http", "toml"].includes(language)) return "data";
  if (language === "mermaid" || (language === "text" && !/^(\$|troika) /m.test(text))) return "picture";
  return undefined;
}
