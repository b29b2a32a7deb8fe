/** Tests log routing, rotation and tailing. */
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { finished } from "node:stream/promises";
import { afterEach, beforeEach, expect, test } from "vitest";
import { tail } from "../../cli/commands/logs.ts";
import { logOf, openLogs } from "../../cli/local-cluster/logs.ts";
import { logLine } from "../../src/telemetry/log.ts";

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "troika-logs-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function contents(name: string): string {
  return readFileSync(join(directory, `${name}.log`), "utf8");
}

test("each replica's lines go to its own log file, and unrecognized lines go to wrangler's", () => {
  expect(logOf(logLine({ replica: "coordinator-2", message: "raft: election won", term: 3 }, 0))).toBe(
    "coordinator-2",
  );
  expect(logOf(logLine({ replica: "router", path: "/health?replica=coordinator-1" }, 0))).toBe("router");
  expect(logOf("[wrangler:info] GET /replicas/coordinator-2/health 200 OK (3ms)")).toBe("wrangler");
  expect(logOf("    at Replica.fetch (replica.ts:12:3)")).toBe("wrangler");
});

test("lines split across chunks are joined, and color codes are removed", async () => {
  const logs = openLogs(directory);
  const output = new PassThrough();
  logs.attach(output, logOf);
  const bytes = Buffer.from(
    "level=info replica=coordinator-1 größer\n\u001b[33mwarning\u001b[39m\nlevel=info replica=router last",
  );
  for (const byte of bytes) output.write(Buffer.from([byte]));
  output.end();
  await finished(output);
  logs.flush();
  expect(contents("coordinator-1")).toBe("level=info replica=coordinator-1 größer\n");
  expect(contents("wrangler")).toBe("warning\n");
  expect(contents("router")).toBe("level=info replica=router last\n");
  expect(logs.recent("wrangler", 5)).toEqual(["warning"]);
});

test("a log that reaches its size limit is rotated, and only one older file is kept", async () => {
  const limit = 10_000;
  for (let round = 0; round < 20; round++) {
    const logs = openLogs(directory, limit);
    for (let i = 0; i < 50; i++) logs.write("router", `round ${round} ${"x".repeat(100)}`);
    logs.flush();
  }
  expect(readdirSync(directory).sort()).toEqual(["router.log", "router.log.1"]);
  for (const file of readdirSync(directory))
    expect(statSync(join(directory, file)).size).toBeLessThan(3 * limit);
  expect(contents("router")).toContain("round 19");
});

test("logs are recreated if they are deleted while the cluster runs", () => {
  const logs = openLogs(directory);
  logs.write("router", "first");
  logs.flush();
  rmSync(directory, { recursive: true });
  logs.write("router", "second");
  logs.flush();
  expect(contents("router")).toBe("second\n");
});

test("a full disk doesn't crash the cluster, and the log later reports how many lines were dropped", () => {
  const logs = openLogs(directory);
  const path = join(directory, "router.log");
  symlinkSync("/dev/full", path);
  for (const line of ["first", "second"]) {
    logs.write("router", line);
    logs.write("pool", line);
    logs.flush();
  }
  rmSync(path);
  for (const line of ["third", "fourth"]) {
    logs.write("router", line);
    logs.flush();
  }
  expect(contents("router")).toMatch(/^\nUp to 2 lines are missing.* ENOSPC.*\nthird\nfourth\n$/);
  expect(contents("pool")).toBe("first\nsecond\n");
});

test("tail returns any requested number of lines", () => {
  const path = join(directory, "long.log");
  writeFileSync(path, Array.from({ length: 20_000 }, (_, line) => `line ${line}\n`).join(""));
  expect(tail(path, 2)).toEqual({ text: "line 19998\nline 19999\n", end: statSync(path).size });
  expect(tail(path, 0).text).toBe("");
  expect(tail(path, 15_000).text.split("\n")[0]).toBe("line 5000");
  expect(tail(path, 1_000_000).text).toBe(readFileSync(path, "utf8"));
});
