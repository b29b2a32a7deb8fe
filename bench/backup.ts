/**
 * `npm run trial -- backup` restores a backup with many files to one real host, then times backups of that
 * host.
 *
 *     --files 20000 --bytes 2000   the number and size of the files
 *     --runs 5                     how many times to back up again with no new files
 *     --with DIR                   use another checkout's CLI and host for the restore
 *     --against DIR                also time another checkout's backups, alternating with ours
 */
import { execFileSync, spawn } from "node:child_process";
import { hash, randomBytes, randomUUID } from "node:crypto";
import { cpSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { INSTALLATION } from "../process/installation.ts";
import { killOnExit, removeOnExit } from "../test/support/children.ts";
import { freePort } from "../test/support/ports.ts";
import { untilReady } from "../test/support/troika.ts";

const PART_BYTES = 2 ** 24;
const { values } = parseArgs({
  options: {
    files: { type: "string", default: "20000" },
    bytes: { type: "string", default: "2000" },
    runs: { type: "string", default: "5" },
    with: { type: "string", default: INSTALLATION },
    against: { type: "string" },
  },
});
const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-backup-")));
const program = (checkout: string): string => join(checkout, "cli/troika.js");

/** Runs a CLI command and returns its duration in seconds. */
function timed(checkout: string, ...args: readonly string[]): number {
  const began = performance.now();
  execFileSync(process.execPath, [program(checkout), ...args], { cwd: root, stdio: "pipe" });
  return (performance.now() - began) / 1_000;
}

function writeDirectory(directory: string, count: number, bytes: number): void {
  const files = Array.from({ length: count }, () => {
    const [fileId, content] = [randomUUID(), randomBytes(bytes)];
    mkdirSync(join(directory, "files", fileId), { recursive: true });
    const parts = Array.from({ length: Math.ceil(bytes / PART_BYTES) }, (_, part) => {
      const piece = content.subarray(part * PART_BYTES, (part + 1) * PART_BYTES);
      writeFileSync(join(directory, "files", fileId, `${part}.ab`), piece);
      return "ab";
    });
    const held = { revision: 1, holds: 1, references: [], due: Date.now() + 86_400_000 };
    const sizes = { sha256: hash("sha256", content), bytes, part_bytes: PART_BYTES };
    return { type: "file", record: { v: 1, file_id: fileId, ...sizes, state: "complete", parts, ...held } };
  });
  const place = { applied_index: 1, applied_time: Date.now(), events_forgotten: 0 };
  const head = { type: "export", v: 1, export_id: randomUUID(), cluster_id: "old", ...place };
  const lines = [head, ...files, { type: "end", lines: count + 2 }];
  writeFileSync(join(directory, "backup.jsonl"), lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
}

function summary(numbers: readonly number[]): string {
  const sorted = numbers.toSorted((a, b) => a - b).map((number) => number.toFixed(2));
  return `${sorted[sorted.length >> 1]} (${sorted[0]} to ${sorted.at(-1)})`;
}

writeDirectory(join(root, "source"), Number(values.files), Number(values.bytes));
const [peer, port] = [await freePort(), await freePort()];
const name = `coordinator-1=http://127.0.0.1:${peer}`;
timed(values.with, "hosts", "init", "hosts", "--name", name, "--public-port", String(port));
const serve = [program(values.with), "serve", "hosts/coordinator-1"];
killOnExit(spawn(process.execPath, serve, { cwd: root, stdio: ["ignore", "ignore", "inherit"] }), "SIGTERM");
const url = `http://127.0.0.1:${port}`;
await untilReady(url);
console.log(`restore: ${timed(values.with, "import", "source", "--url", url).toFixed(1)} s`);

if (Number(values.runs) > 0) {
  const checkouts = [INSTALLATION, ...(values.against === undefined ? [] : [values.against])];
  const backUp = () => checkouts.map((checkout, at) => timed(checkout, "backup", `${at}`, "--url", url));
  console.log(`first backup: ${timed(INSTALLATION, "backup", "0", "--url", url).toFixed(1)} s`);
  cpSync(join(root, "0/files"), join(root, "1/files"), { recursive: true });
  const [firstGeneration = 0] = backUp();
  console.log(`backup that adds a generation: ${firstGeneration.toFixed(2)} s`);
  // Run one more untimed backup to reach the steady state. From the fourth backup on, each one reuses an
  // expired generation's hard links.
  backUp();
  const runs = Array.from({ length: Number(values.runs) }, backUp);
  console.log(`backup without new files: ${summary(runs.map(([ours = 0]) => ours))} s`);
  if (values.against !== undefined)
    console.log(`beside the other checkout: ${summary(runs.map(([ours = 0, theirs = 0]) => ours / theirs))}`);
}
process.exit();
