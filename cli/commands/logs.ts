/**
 * `logs`: prints the end of a local cluster's log, and optionally follows it. The cluster doesn't have to be
 * running.
 */

import { createReadStream, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import { addresses } from "../../process/addresses.ts";
import { commandLine } from "../../process/installation.ts";
import { runningCluster } from "../../process/lock.ts";
import { Problem } from "../../process/problem.ts";
import { printable } from "../../src/telemetry/printable.ts";
import { type ClusterChoice, integerFlag, withChoice } from "../connection/flags.ts";
import type { ReplicaCount } from "../connection/running.ts";
import { installedHostAdvice, runningAt } from "../connection/running.ts";
import { stateRootOf } from "../system/directories.ts";
import { warn } from "../terminal/output.ts";
import { withOutputPolicy } from "./output-policy.ts";

interface LogsFlags extends ClusterChoice {
  readonly follow: boolean;
  readonly lines: number;
}

const LINES = 50;
const LINES_MAX = 100_000;
const FOLLOW_POLL_MS = 200;

/**
 * Returns the last `lines` lines of a log. Reading the entire file is fine, because rotation limits its size.
 */
export function tail(path: string, lines: number): { readonly text: string; readonly end: number } {
  const bytes = readFileSync(path);
  const all = bytes.toString("utf8").split("\n");
  const complete = all.at(-1) === "" ? all.slice(0, -1) : all;
  const kept = lines === 0 ? [] : complete.slice(-lines);
  return { text: kept.map((line) => `${line}\n`).join(""), end: bytes.length };
}

/** Returns the running cluster's log directory, falling back to the most recently modified one. */
function logDirectory(stateRoot: string, replicas: ReplicaCount | undefined): string {
  const candidates = (existsSync(stateRoot) ? readdirSync(stateRoot) : [])
    .filter((name) => replicas === undefined || Number.parseInt(name, 10) === replicas)
    .map((name) => join(stateRoot, name))
    .filter((path) => existsSync(join(path, "logs")))
    .map((path) => ({
      logs: join(path, "logs"),
      rank: (runningCluster(path) === undefined ? 0 : 1e15) + statSync(join(path, "logs")).mtimeMs,
    }))
    .sort((a, b) => b.rank - a.rank);
  const [first] = candidates;
  if (first === undefined)
    throw new Problem(
      installedHostAdvice() ?? `There are no logs yet. Start a cluster with \`${commandLine("start")}\`.`,
    );
  return first.logs;
}

function show(text: string): void {
  process.stdout.write(text.split("\n").map(printable).join("\n"));
}

async function showLogs(name: string, flags: LogsFlags): Promise<void> {
  const { follow, lines, replicas } = flags;
  const stateRoot = stateRootOf(flags);
  const directory = logDirectory(stateRoot, replicas);
  const { TROIKA_URL } = process.env;
  if (TROIKA_URL && runningAt(stateRoot, addresses("TROIKA_URL", TROIKA_URL))?.log_directory !== directory)
    warn(
      `this is the log of the local cluster in ${directory}, not of the cluster at TROIKA_URL (${TROIKA_URL})`,
    );
  const path = join(directory, `${name}.log`);
  if (!existsSync(path)) {
    const names = readdirSync(directory)
      .filter((file) => file.endsWith(".log"))
      .map((file) => file.slice(0, -4))
      .sort();
    throw new Problem(
      `There is no log ${name} in ${directory}. The logs are: ${names.join(", ") || "none"}.`,
    );
  }
  const { text, end } = tail(path, lines);
  show(text);
  if (follow) await followFile(path, end);
}

/** Prints new log output until the process exits, switching to the new file after a rotation. */
async function followFile(path: string, from: number): Promise<void> {
  let position = from;
  const decoder = new TextDecoder();
  for (;;) {
    await sleep(FOLLOW_POLL_MS);
    const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    if (size < position) position = 0;
    if (size === position) continue;
    for await (const chunk of createReadStream(path, { start: position })) {
      position += chunk.length;
      show(decoder.decode(chunk, { stream: true }));
    }
  }
}

export function logsCommand(command: Command): void {
  withOutputPolicy(command, "streams");
  withChoice(command)
    .argument("<name>", "router, wrangler, pool, or a replica such as coordinator-2")
    .option("-f, --follow", "wait for new lines")
    .option("--lines <n>", "number of recent lines to show", integerFlag("lines", 0, LINES_MAX), LINES)
    .action(showLogs);
}
