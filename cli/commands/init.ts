/** `troika init`: scaffolds a project that runs and deploys Troika's Worker. */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";
import type { Command } from "commander";
import { addIgnored } from "../../process/files/git-ignore.ts";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError } from "../../process/system-error.ts";
import { warnOfOtherConfiguration } from "../project/other-configuration.ts";
import {
  CONFIGURATION,
  ENTRY,
  isConfigured,
  projectConfiguration,
  requireUsable,
} from "../project/wrangler.ts";

const ENTRY_TEXT = 'export { default, Replica } from "troika/worker";\n';
/**
 * The `.gitignore` entries: local state, which contains private inputs, and the secret files that our guides
 * have users create.
 */
const IGNORED = [
  "node_modules/",
  ".troika/",
  ".wrangler/",
  ".*.wrangler.*",
  ".dev.vars*",
  "/token",
  "/tokens.json",
  "/variables.json",
  "/backup.jsonl*",
  "/survivor.jsonl*",
  "/*.key",
];

const textOf = (path: string): string => (existsSync(path) ? readFileSync(path, "utf8") : "");

/**
 * Finds an existing file that conflicts with ours. Wrangler's JSON files count, because they take precedence
 * over `wrangler.toml`.
 */
function findConflictingFile(root: string): string | undefined {
  const names = [
    "wrangler.json",
    "wrangler.jsonc",
    ...(isConfigured(root) ? [] : [CONFIGURATION]),
    ...(textOf(join(root, ENTRY)).includes("troika/worker") ? [] : [ENTRY]),
  ];
  return names.map((name) => join(root, name)).find(existsSync);
}

function writeIfMissing(path: string, text: string): void {
  const exists = existsSync(path);
  if (!exists) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { flag: "wx" });
  }
  console.log(`${exists ? "kept " : "wrote"} ${path}`);
}

function ignoreState(path: string): void {
  const verb = textOf(path) === "" ? "wrote" : "added to";
  if (addIgnored(path, IGNORED)) console.log(`${verb} ${path}`);
}

function hasPackage(root: string): boolean {
  try {
    createRequire(join(root, ENTRY)).resolve("troika/package.json");
    return true;
  } catch {
    return false;
  }
}

function writeProject(root: string): void {
  const conflict = findConflictingFile(root);
  if (conflict !== undefined)
    throw new Problem(
      `${conflict} already exists, so nothing was written. Choose a new directory, as in \`${commandLine("init queue")}\`.`,
    );
  writeIfMissing(join(root, CONFIGURATION), projectConfiguration());
  writeIfMissing(join(root, ENTRY), ENTRY_TEXT);
  ignoreState(join(root, ".gitignore"));
}

export function initCommand(command: Command): void {
  command.argument("[directory]", "the project directory", ".").action((directory: string) => {
    const root = resolve(directory);
    try {
      writeProject(root);
    } catch (error) {
      if (!(error instanceof Error && "syscall" in error)) throw error;
      throw new Problem(sentence(describeError(error)));
    }
    requireUsable(root);
    warnOfOtherConfiguration(join(root, CONFIGURATION));
    if (!hasPackage(root)) console.log("\nInstall Troika there, from its tarball or Git URL.");
    console.log(
      "\nIn that directory, `npx troika start` runs the cluster, and `npx troika deploy` deploys it.",
    );
  });
}
