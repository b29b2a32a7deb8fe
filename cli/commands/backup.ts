/** `backup`, `export` and `import`. */
import type { Command } from "commander";
import { UsageProblem } from "../../process/problem.ts";
import { exportTo } from "../backup/export.ts";
import { type BackupFlags, backUp } from "../backup/folder.ts";
import { abandon, importFrom } from "../backup/import.ts";
import { type TargetFlags, withTarget } from "../connection/flags.ts";
import { orProblem } from "../connection/target.ts";

export function backupCommand(command: Command): void {
  withTarget(command)
    .argument("<folder>", "gets backup.jsonl and files/")
    .option(
      "--files-from <path>",
      "copy a very large store with rclone, from the bucket's folder files, such as store:my-bucket/files",
    )
    .action((folder: string, flags: BackupFlags) => orProblem("The backup failed", backUp(folder, flags)));
}

export function exportCommand(command: Command): void {
  withTarget(command)
    .argument("[file]", "the file, or - for standard output", "-")
    .option("--stale", "save what one replica has, also without a majority; end --url with /replicas/NAME")
    .action(exportTo);
}

export function importCommand(command: Command): void {
  withTarget(command)
    .argument("[file]", "the folder of a backup, an export alone, or - for standard input")
    .option(
      "--abandon",
      "delete the files that an unfinished import has put into the store and the cluster does not use",
    )
    .action((path: string | undefined, flags: TargetFlags & { readonly abandon?: boolean }) => {
      if (flags.abandon) return abandon(flags);
      if (path === undefined) throw new UsageProblem("Name the folder of a backup, or an export.");
      return importFrom(path, flags);
    });
}
