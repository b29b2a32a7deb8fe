/** `files`: lists and deletes the files of the cluster's store. */
import type { Command } from "commander";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { fileIdSchema, type ListedFile } from "../../src/api/files.ts";
import { ClientError } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";
import { megabytes } from "../../src/util/bytes.ts";
import { explainError } from "../connection/errors.ts";
import { type TargetFlags, withTarget } from "../connection/flags.ts";
import { clientFor } from "../connection/target.ts";
import { print, printJson, table } from "../terminal/output.ts";
import { withOutputPolicy } from "./output-policy.ts";

function keptBy({ task_count, tasks, circuits, holds, kept_until }: ListedFile): string {
  const [newest] = tasks.slice(-1);
  const counted = (count: number, what: string) =>
    count === 0 ? [] : `${count} ${what}${count === 1 ? "" : "s"}`;
  const users = [
    task_count === 1 && newest !== undefined ? `task ${newest}` : counted(task_count, "task"),
    circuits.map((name) => `circuit ${name}`),
    counted(holds, "hold"),
  ].flat();
  return `${users.join(", ") || "nothing"}${kept_until === undefined ? "" : ` until ${kept_until}`}`;
}

async function listFiles(flags: TargetFlags): Promise<void> {
  const { files } = clientFor(flags);
  const items: ListedFile[] = [];
  for await (const page of pagesOf((from) => files.list(from))) items.push(...page.items);
  if (flags.json) return printJson({ items });
  if (items.length === 0) return print("This token has no files.");
  const owned = items.some(({ owner }) => owner !== undefined);
  const rows = items.map((file) => [
    file.file_id,
    file.complete ? megabytes(file.bytes) : `${megabytes(file.uploaded_bytes)} of ${megabytes(file.bytes)}`,
    file.complete ? "complete" : "unfinished",
    ...(owned ? [file.owner ?? ""] : []),
    keptBy(file),
  ]);
  console.log(table([["FILE", "SIZE", "STATE", ...(owned ? ["OWNER"] : []), "KEPT BY"], ...rows]));
  const bytes = items.reduce((sum, file) => sum + file.uploaded_bytes, 0);
  print(`${items.length} ${items.length === 1 ? "file" : "files"}, ${megabytes(bytes)}`);
}

/** Deletes files, continuing with the rest if one is still in use. */
async function deleteFiles(fileIds: readonly string[], flags: TargetFlags): Promise<void> {
  const { files } = clientFor(flags);
  const deleted: string[] = [];
  const failures: string[] = [];
  for (const fileId of new Set(fileIds)) {
    if (!fileIdSchema.safeParse(fileId).success) {
      failures.push(`"${fileId}" is not a file ID. Run \`${commandLine("files")}\` to list the IDs.`);
      continue;
    }
    try {
      await files.delete(fileId);
      deleted.push(fileId);
      if (!flags.json) print(`Deleted file ${fileId}.`);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      failures.push(`${fileId}: ${sentence(explainError(error))}`);
      if (error.retryable) break;
    }
  }
  if (flags.json) printJson({ deleted });
  if (failures.length > 0) throw new Problem(failures.join("\n"));
}

export function filesCommand(command: Command): void {
  withOutputPolicy(command, "reads");
  withTarget(command).action(listFiles);
  withTarget(command.command("delete"))
    .description("delete files that no task or circuit uses, including unfinished uploads")
    .argument("<files...>", "IDs of the files")
    .action(deleteFiles);
}
