/**
 * Checks that `git add -A` never stages secrets that the CLI has written into a project, but still stages the
 * user's own files.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { layoutOf } from "../../cli/local-cluster/layout.ts";
import { openState, requireDirectory } from "../../cli/local-cluster/state.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

let project: string;
const at = (path: string) => join(project, path);
const git = (...args: readonly string[]) => execFileSync("git", args, { cwd: project, encoding: "utf8" });
function staged(): readonly string[] {
  git("add", "-A");
  return git("ls-files").trim().split("\n");
}

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), "troika-project-"));
  git("init", "-q");
  writeFileSync(at("own.txt"), "");
});
afterEach(() => rmSync(project, { recursive: true }));

test("Git ignores token directories, host directories and local cluster state", async () => {
  const flags = ["--file", at("tokens.json"), "--url", "https://troika.example"];
  await troika("token", "gpu-1", "prover", "--out", at("gpu-1"), ...flags);
  await troika("hosts", "init", at("hosts"), "--name", "coordinator-1=https://127.0.0.1:9443");
  const layout = layoutOf({ stateRoot: at("state"), replicas: 1, port: 8080, https: false });
  requireDirectory(layout);
  openState(layout);
  // tokens.json contains only hashes, so it is safe to commit.
  expect(staged()).toEqual(["own.txt", "tokens.json"]);
});

test("Git ignores hosts created in the project root, and existing .gitignore rules are preserved", async () => {
  writeFileSync(at(".gitignore"), "*.log");
  writeFileSync(at("own.log"), "");
  await troika("hosts", "init", project, "--name", "coordinator-1=https://127.0.0.1:9443");
  expect(staged()).toEqual([".gitignore", "own.txt"]);
});

test("Git ignores a backup, both in a new directory and in the project root", async ({ onTestFinished }) => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  for (const directory of [at("nightly"), project]) await troika("backup", directory, "--url", cluster.url);
  expect(staged().filter((name) => name !== "founding.json")).toEqual([".gitignore", "own.txt"]);
});
