/**
 * Runs every state and every fault of the failover matrix (test/failover) on three real hosts, with the same
 * time limits. Partitions are created by dropping packets in the test's network namespaces.
 */
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cell, DIMENSIONS, titleOf } from "../failover/cells.ts";
import { type BuiltWorker, buildHostWorker } from "../support/hosts.ts";
import { createLinks, linksMissing } from "../support/links.ts";
import type { CellRun } from "./failover-cell.ts";

const CELLS: readonly Cell[] = (
  [
    ["idle", "frozen", "leader", "write"],
    ["sockets", "cut from replicas", "connected leader", "read"],
    ["waits", "cut from all", "connected leader", "due"],
    ["busy", "cut incoming", "leader", "pull"],
    ["proof", "cut outgoing", "connected leader", "write"],
    ["snapshot", "frozen", "leader", "write"],
    ["restarted", "killed", "leader", "completion"],
    ["idle", "storage hangs", "leader", "monitoring"],
  ] as const
).map(([state, fault, victim, first]) => ({ profile: "balanced", state, fault, victim, first }));

const directory = mkdtempSync(join(tmpdir(), "troika-failover-"));
const library = join(directory, "hanging-storage.so");
const missing = linksMissing();
let worker: BuiltWorker;

beforeAll(async () => {
  if (missing !== undefined) return;
  execFileSync("cc", ["-shared", "-fPIC", join(import.meta.dirname, "hanging-storage.c"), "-o", library]);
  worker = await buildHostWorker(join(directory, "worker"));
});
afterAll(() => rmSync(directory, { recursive: true }));

test("the selected scenarios cover every cluster state and every fault", () => {
  expect(new Set(CELLS.map(({ state }) => state))).toEqual(new Set(DIMENSIONS.state));
  expect(new Set(CELLS.map(({ fault }) => fault))).toEqual(new Set(DIMENSIONS.fault));
});

test.for(CELLS.map((cell) => [titleOf(cell), cell] as const))(
  "all guarantees hold: %s",
  { timeout: 240_000 },
  async ([, cell], { skip, onTestFinished, signal }) => {
    if (missing !== undefined) skip(missing);
    const links = createLinks(["clients"]);
    onTestFinished(links.close);
    const run: CellRun = { cell, worker, library, namespace: links.namespaceOf("clients") };
    const script = [process.execPath, join(import.meta.dirname, "failover-cell.ts"), JSON.stringify(run)];
    const [command = "", ...rest] = links.inside("clients", script);
    const { stdout, stderr } = await promisify(execFile)(command, rest, { signal, maxBuffer: 1e8 });
    console.log(stderr);
    expect(JSON.parse(stdout)).toEqual([]);
  },
);
