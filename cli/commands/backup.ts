/** `backup`, `export` and `import`. */
import { type Command, Option } from "commander";
import { UsageProblem } from "../../process/problem.ts";
import { exportTo } from "../backup/export.ts";
import { type BackupFlags, backUp } from "../backup/folder.ts";
import { abandon, type ImportFlags, importFrom } from "../backup/import.ts";
import { verify } from "../backup/verify.ts";
import { wholeNumber, withTarget } from "../connection/flags.ts";
import { orProblem } from "../connection/target.ts";

const KEEP_DAYS_MAX = 3_650;

export function backupCommand(command: Command): void {
  withTarget(command)
    .argument("<folder>", "gets backup.jsonl and files/, and keeps earlier backups in generations/")
    .option(
      "--keep <days>",
      "keep the last backup of this many days, or with 0 only the newest; the folder remembers it (default: 7)",
      wholeNumber("keep", 0, KEEP_DAYS_MAX),
    )
    .addOption(
      new Option("--verify", "check every backup in the folder, without a cluster").conflicts([
        "keep",
        "filesFrom",
      ]),
    )
    .addOption(
      new Option(
        "--install <token-folder>",
        "as root: back up now and every night, with a folder of `troika token --out`",
      ).conflicts(["verify", "filesFrom", "url", "json"]),
    )
    .option(
      "--files-from <path>",
      "copy a very large store with rclone, from the bucket's folder files, such as store:my-bucket/files",
    )
    .action(
      async (
        folder: string,
        flags: BackupFlags & { readonly verify?: boolean; readonly install?: string },
      ) => {
        if ([folder, flags.install].includes("")) throw new UsageProblem("The name of a folder is empty.");
        if (flags.verify) return orProblem(`${folder} cannot be read`, verify(folder, flags.json));
        if (flags.install === undefined) return orProblem("The backup failed", backUp(folder, flags));
        const [{ installBackup }, { thisMachine }] = await Promise.all([
          import("../install/backup.ts"),
          import("../install/machine.ts"),
        ]);
        return orProblem(
          "The installation stopped",
          installBackup(thisMachine(), folder, flags.install, flags.keep),
        );
      },
    );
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
    .option("--files-only", "repair the lost or damaged files of a running cluster, and change no record")
    .option("--accept-loss", "import a folder whose files are missing, cut or damaged")
    .option(
      "--abandon",
      "delete the files that an unfinished import has put into the store and the cluster does not use",
    )
    .action((path: string | undefined, flags: ImportFlags & { readonly abandon?: boolean }) => {
      if (flags.abandon) return abandon(flags);
      if (path === undefined) throw new UsageProblem("Name the folder of a backup, or an export.");
      return importFrom(path, flags);
    });
}
