/** The `backup`, `export` and `import` commands. */

import { type Command, Option } from "commander";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { exportTo } from "../backup/export.ts";
import { abandon, type ImportFlags, importFrom } from "../backup/import.ts";
import { type BackupFlags, backUp } from "../backup/run-backup.ts";
import { verify } from "../backup/verify.ts";
import { orProblem } from "../connection/errors.ts";
import { integerFlag, TARGET_FLAGS, withTarget } from "../connection/flags.ts";
import { allowingEmpty, withModes } from "../connection/modes.ts";
import { readRecord } from "../hosts/record.ts";
import { installationOf } from "../system/paths.ts";
import { withOutputPolicy } from "./output-policy.ts";

const KEEP_DAYS_MAX = 3_650;

/**
 * Rejects a backup of a rehearsal server. A restored cluster may replace the backup that it was restored
 * from, so a rehearsal could overwrite the production backup.
 */
function refuseRehearsal(): void {
  const paths = installationOf(process.env.TROIKA_TOKEN_FILE);
  if (paths !== undefined && readRecord(paths.hosts)?.rehearsal !== undefined)
    throw new Problem(
      "This server is a rehearsal, so its backup could replace production's. To save its data, use `troika export`.",
    );
}

export function backupCommand(command: Command): void {
  withOutputPolicy(command, ({ verify }) => (verify ? "reads" : "changes"));
  withModes(
    command,
    ["<folder>"],
    [
      { when: ["--verify"], takes: ["--json"] },
      { when: ["--install"], takes: ["--keep"] },
      { when: [], takes: [...TARGET_FLAGS, "--keep", "--files-from"] },
    ],
  );
  withTarget(command)
    .argument(
      "<folder>",
      "the backup directory; the latest backup is at its top level, and earlier ones are in generations/",
    )
    .option(
      "--keep <days>",
      "keep daily backups for this many days, or only the latest backup if 0; also applies to later runs (default: 7)",
      integerFlag("keep", 0, KEEP_DAYS_MAX, "days"),
    )
    .option("--verify", "check every backup in the directory; doesn't need a cluster")
    .option(
      "--install <token-folder>",
      "back up now and every night, using a token directory from `troika token --out`; requires root",
    )
    .addOption(
      // The unit in deploy/backup passes an empty value if FILES_FROM isn't set.
      allowingEmpty(
        new Option(
          "--files-from <path>",
          "use rclone to copy a very large file store directly from its bucket, such as store:my-bucket/files",
        ),
      ),
    )
    .action(
      async (
        directory: string,
        flags: BackupFlags & { readonly verify?: boolean; readonly install?: string },
      ) => {
        if (flags.verify) return verify(directory, flags.json);
        if (flags.install === undefined) refuseRehearsal();
        if (flags.install === undefined) return orProblem("The backup failed", backUp(directory, flags));
        const [{ installBackup }, { thisMachine }] = await Promise.all([
          import("../install/backup.ts"),
          import("../install/machine.ts"),
        ]);
        return orProblem(
          "The installation stopped",
          installBackup(thisMachine(), directory, flags.install, flags.keep),
        );
      },
    );
}

export function exportCommand(command: Command): void {
  withTarget(command)
    .argument("[file]", "the file to write, or - for standard output", "-")
    .option("--stale", "export one replica's data, even without a quorum; append /replicas/NAME to --url")
    .action(exportTo);
}

export function importCommand(command: Command): void {
  withModes(command, TARGET_FLAGS, [
    { when: ["--abandon"], takes: [] },
    { when: [], takes: ["<file>", "--files-only", "--accept-loss", "--accept-settings", "--reuse-bucket"] },
  ]);
  withTarget(command)
    .argument("[file]", "a backup directory, an export file, or - for standard input")
    .option(
      "--files-only",
      "repair lost or damaged files in a running cluster without changing any other data",
    )
    .option("--accept-loss", "import a backup even if some of its files are missing or damaged")
    .option(
      "--accept-settings",
      "import an export that doesn't record the old cluster's tenants and retention",
    )
    .option(
      "--reuse-bucket",
      "accept a bucket with another cluster's files; that cluster must be permanently gone",
    )
    .option("--abandon", "delete unused files that an unfinished import left in the file store")
    .action((path: string | undefined, flags: ImportFlags & { readonly abandon?: boolean }) => {
      if (flags.abandon) return abandon(flags);
      if (path === undefined) throw new UsageProblem("Specify a backup directory or an export file.");
      return importFrom(path, flags);
    });
}
