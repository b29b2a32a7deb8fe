/** `export` and `import`: the data of a cluster as a file of JSON lines. */
import { randomUUID } from "node:crypto";
import { createReadStream, createWriteStream, renameSync, rmSync, statSync } from "node:fs";
import { pipeline } from "node:stream/promises";
import type { Command } from "commander";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { encodingOf } from "../../src/api/json-file.ts";
import { type TargetFlags, withTarget } from "../flags.ts";
import { megabytes, withProgress } from "../progress.ts";
import { unservedFiles } from "../unserved-files.ts";
import { print, printJson, protectOutput, warn } from "./output.ts";
import { clientFor, orProblem } from "./target.ts";

const isPipe = (file: string): boolean =>
  file === "-" || statSync(file, { throwIfNoEntry: false })?.isFile() === false;

/** An export that fails leaves the earlier one as it was. Only the user can read the file: it has secret inputs. */
async function save(file: string, text: AsyncIterable<string>): Promise<void> {
  if (file === "-") {
    protectOutput();
    return pipeline(text, process.stdout, { end: false });
  }
  if (isPipe(file)) return pipeline(text, createWriteStream(file));
  const partial = `${file}.${randomUUID().slice(0, 8)}.partial`;
  try {
    await pipeline(text, createWriteStream(partial, { flags: "wx", mode: 0o600, flush: true }));
    renameSync(partial, file);
  } finally {
    rmSync(partial, { force: true });
  }
}

type ExportFlags = TargetFlags & { readonly stale: boolean };

export async function saveExport(
  file: string,
  flags: ExportFlags,
): Promise<{ readonly lines: number; readonly bytes: number; readonly founding_id: string | undefined }> {
  let founding_id: string | undefined;
  const onAnswer = ({ pathname }: URL, { ok, headers }: Response): void => {
    if (ok && pathname.endsWith("/api/v1/cluster/export"))
      founding_id = headers.get("x-founding-id") ?? undefined;
  };
  const { cluster } = clientFor({ ...flags, onAnswer });
  let lines = 0;
  let bytes = 0;
  async function* text(report: (state: string) => void): AsyncGenerator<string> {
    for await (const line of cluster.export(flags.stale ? { consistency: "stale" } : {})) {
      lines++;
      bytes += Buffer.byteLength(line) + 1;
      report(megabytes(bytes));
      yield `${line}\n`;
    }
  }
  await orProblem(
    "The export failed",
    withProgress("Exporting", (report) => save(file, text(report))),
  );
  return { lines, bytes, founding_id };
}

async function exportTo(file: string, flags: ExportFlags): Promise<void> {
  if (file === "-" && process.stdout.isTTY)
    throw new UsageProblem("An export has secrets: name a file for it.");
  const { lines, bytes } = await saveExport(file, flags);
  if (isPipe(file)) return;
  if (flags.json) printJson({ file, lines, bytes });
  else print(`${file} has ${lines} lines, ${megabytes(bytes)}.`);
}

/** Yields the lines that are not blank. The encoding is detected, because PowerShell's `>` writes UTF-16. */
export async function* linesIn(file: string): AsyncGenerator<string> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let rest = "";
  for await (const chunk of file === "-" ? process.stdin : createReadStream(file)) {
    decoder ??= new TextDecoder(encodingOf(chunk), { fatal: true });
    try {
      rest += decoder.decode(chunk, { stream: true });
    } catch {
      throw new Problem(`${file} is not text in UTF-8 or UTF-16. If it is compressed, unpack it first.`);
    }
    const lines = rest.split(/[\r\n]/);
    rest = lines.pop() ?? "";
    yield* lines.filter((line) => line.trim() !== "");
  }
  if (rest.trim() !== "") yield rest;
}

/** Reads the whole file before its import: a cluster that has half of a damaged export takes no other one. */
async function countLines(file: string): Promise<number> {
  let count = 0;
  let last: { readonly type?: unknown; readonly lines?: unknown } | null = null;
  for await (const line of linesIn(file)) {
    count++;
    try {
      last = JSON.parse(line);
    } catch {
      throw new Problem(`Nothing was imported, because line ${count} of ${file} is not JSON.`);
    }
  }
  if (last?.type === "end" && last.lines === count) return count;
  throw new Problem(`Nothing was imported, because ${file} is not a complete export.`);
}

async function importFrom(file: string, flags: TargetFlags): Promise<void> {
  const client = clientFor(flags);
  const { cluster } = client;
  const checking = async () => (isPipe(file) ? "" : ` of ${await countLines(file)}`);
  const total = await orProblem(`${file} cannot be read`, withProgress(`Checking ${file}`, checking));
  async function* lines(report: (state: string) => void): AsyncGenerator<string> {
    let count = 0;
    for await (const line of linesIn(file)) {
      report(`line ${++count}${total}`);
      yield line;
    }
  }
  const imported = await orProblem(
    "The import stopped",
    withProgress("Importing", (report) => cluster.import(lines(report))),
  );
  if (flags.json) printJson(imported);
  else print(`All ${imported.lines} lines are imported.`);
  const warnOfFiles = async () => {
    for await (const sentence of unservedFiles(client)) warn(sentence);
  };
  await warnOfFiles().catch((error: Error) => warn(`the files were not checked: ${error.message}`));
}

export function exportCommand(command: Command): void {
  withTarget(command)
    .argument("[file]", "the file, or - for standard output", "-")
    .option("--stale", "save what one replica has, also without a majority; end --url with /replicas/NAME")
    .action(exportTo);
}

export function importCommand(command: Command): void {
  withTarget(command).argument("<file>", "the export, or - for standard input").action(importFrom);
}
