/** `backup`: an export and the files that it names, in a folder whose content is replaced only by a complete backup. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, realpath, rename, rm } from "node:fs/promises";
import { createServer, type Server } from "node:net";
import { join } from "node:path";
import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { copyFiles, flush, goneFiles, removeOtherFiles } from "../backup-files.ts";
import { type TargetFlags, withTarget } from "../flags.ts";
import { megabytes } from "../progress.ts";
import { linesIn, saveExport } from "./backup.ts";
import { print, printJson, warn } from "./output.ts";
import { clientFor, orProblem } from "./target.ts";

type Flags = TargetFlags & { readonly filesFrom?: string };

/** Two runs would remove each other's files. Linux frees an abstract socket however its process ends. */
async function lock(folder: string): Promise<Server | undefined> {
  if (process.platform !== "linux") return undefined;
  const name = createHash("sha256")
    .update(await realpath(folder))
    .digest("hex");
  const server = createServer().listen(`\0troika-backup-${name}`);
  await once(server, "listening").catch(() => {
    throw new Problem(`Another backup into ${folder} is running.`);
  });
  return server;
}

async function headOf(file: string): Promise<Extract<ExportLine, { readonly type: "export" }>> {
  for await (const line of linesIn(file)) {
    if (line.startsWith('{"type":"export"')) return JSON.parse(line);
    break;
  }
  throw new Problem(`${file} is not an export: move it away.`);
}

/** After a disaster, the address leads to a new and empty cluster, whose backup must not replace the one that is needed. */
async function requireSuccessor(last: string, next: string): Promise<void> {
  if (!existsSync(last)) return;
  const [before, now] = [await headOf(last), await headOf(next)];
  if (before.cluster_id !== now.cluster_id || before.applied_index > now.applied_index)
    throw new Problem(
      `The last backup stays, because it is of another cluster, or of this one before it lost its data. When you have checked this cluster, rename ${last}, and delete it only after the next backup has succeeded.`,
    );
}

async function filesIn(file: string): Promise<readonly FileRecord[]> {
  const files: FileRecord[] = [];
  for await (const text of linesIn(file)) {
    const line: ExportLine = JSON.parse(text);
    if (line.type === "file" && line.record.state !== "deleted") files.push(line.record);
  }
  return files;
}

async function backUp(folder: string, flags: Flags): Promise<void> {
  const client = clientFor(flags);
  const [file, copy, scratch] = [
    join(folder, "backup.jsonl"),
    join(folder, "files"),
    join(folder, ".incomplete"),
  ];
  const next = join(scratch, "backup.jsonl");
  await mkdir(copy, { recursive: true, mode: 0o700 });
  const held = await lock(folder);
  try {
    await rm(scratch, { recursive: true, force: true });
    await mkdir(scratch);
    // The first copy gets the files that are deleted during the export, and the second one those that were added.
    if (flags.filesFrom) await copyFiles(flags.filesFrom, copy);
    const { lines, bytes } = await saveExport(next, { ...flags, stale: false });
    if (flags.filesFrom) await copyFiles(flags.filesFrom, copy);
    await requireSuccessor(file, next);
    const files = await filesIn(next);
    const gone = await goneFiles(client, copy, files);
    await rename(next, file);
    await flush(folder);
    await removeOtherFiles(copy, files);
    for (const file_id of gone) warn(`the backup lacks file ${file_id}, which the cluster no longer has`);
    const count = files.filter(({ state }) => state === "complete").length - gone.length;
    if (flags.json) printJson({ file, lines, bytes, files: count, gone });
    else
      print(
        `${folder} has an export of ${megabytes(bytes)}, and ${count} ${count === 1 ? "file" : "files"}.`,
      );
  } finally {
    held?.close();
    await rm(scratch, { recursive: true, force: true });
  }
}

export function backupCommand(command: Command): void {
  withTarget(command)
    .argument("<folder>", "gets backup.jsonl and files/")
    .option(
      "--files-from <path>",
      "the bucket's folder files as rclone names it, such as store:my-bucket/files",
    )
    .action((folder: string, flags: Flags) => orProblem("The backup failed", backUp(folder, flags)));
}
