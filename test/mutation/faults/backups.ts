/** Faults in what deletes from the folder of a backup, and in its job, which runs as root. */
import { type Mutation, test } from "../mutation.ts";

export const backups: readonly Mutation[] = [
  {
    id: "backup-forgets-days",
    fault: "only the last two backups stay",
    file: "cli/backup/generations.ts",
    before: "ranked.slice(0, days - 1)",
    after: "ranked.slice(0, 0)",
    killer: test(
      "test/files/generations.test.ts",
      "a task that was deleted by mistake stays for a week, however often the job runs",
    ),
  },
  {
    id: "backup-keeps-erased-inputs",
    fault: "no generation expires",
    file: "cli/backup/generations.ts",
    before: "!kept.has(path)",
    after: "false",
    killer: test(
      "test/files/generations.test.ts",
      "a task that was deleted by mistake stays for a week, however often the job runs",
    ),
  },
  {
    id: "backup-deletes-foreign-folder",
    fault: "a folder of the user expires like a generation",
    file: "cli/backup/generations.ts",
    before: "GENERATIONS), EXPIRING)",
    after: "GENERATIONS), /./)",
    killer: test(
      "test/files/generations.test.ts",
      "the folder remembers --keep, and one of an older release keeps one backup until then",
    ),
  },
  {
    id: "backup-deletes-renamed-files",
    fault: "the files of a renamed export are deleted",
    file: "cli/backup/last-backup.ts",
    before: ".some(has) && (is_new || file_ids.length === 0)",
    after: ".every(has)",
    killer: test("test/files/generations.test.ts", "so does one that is moved elsewhere"),
  },
  {
    id: "backup-ignores-forgotten-report",
    fault: "a backup expires although the cluster has forgotten its report",
    file: "cli/backup/succession.ts",
    before: "hasForgotten(origin, settings)",
    after: "false",
    killer: test("test/files/generations.test.ts", "nor when its log has caught up"),
  },
  {
    id: "backup-ignores-lost-work",
    fault: "a backup expires although the cluster counts fewer tasks than it",
    file: "cli/backup/work-counts.ts",
    before: "now < kept_until",
    after: "false",
    killer: test("test/files/generations.test.ts", "nor when its log has caught up, and it takes no reports"),
  },
  {
    id: "backup-trusts-any-restore",
    fault: "the restore of an old generation lets the newest backup expire",
    file: "cli/backup/succession.ts",
    before: 'origin.imported === export_id && state.type === "whole"',
    after: "origin.imported !== undefined",
    killer: test(
      "test/files/generations.test.ts",
      "a restored cluster goes on in the folder, and a backup that it has not imported stays",
    ),
  },
  {
    id: "backup-makes-room-in-vain",
    fault: "generations are deleted for a backup that does not fit",
    file: "cli/backup/make-room.ts",
    before: 'return "full";',
    after: "void 0;",
    killer: test(
      "test/files/backup-room.system.test.ts",
      "old generations give way only if the new backup then fits, and a held one never does",
    ),
  },
  {
    id: "backup-makes-too-much-room",
    fault: "all generations give way",
    file: "cli/backup/make-room.ts",
    before: "if (fits(folder, needed)) break;",
    after: "",
    killer: test(
      "test/files/backup-room.system.test.ts",
      "old generations give way only if the new backup then fits, and a held one never does",
    ),
  },
  {
    id: "held-backup-gives-way",
    fault: "a backup that awaits a person gives way",
    file: "cli/backup/make-room.ts",
    before: "[generationsIn(folder), deletions()]",
    after:
      '[[...readdirSync(folder).filter((name) => name.startsWith("earlier-")).map((name) => join(folder, name)), ...generationsIn(folder)], deletions()]',
    killer: test(
      "test/files/backup-room.system.test.ts",
      "old generations give way only if the new backup then fits, and a held one never does",
    ),
  },
  {
    id: "leftovers-include-last-backup",
    fault: "a failed backup deletes the files of the last one",
    file: "cli/backup/folder.ts",
    before: "...(last?.file_ids ?? []), ",
    after: "",
    killer: test(
      "test/files/generations.test.ts",
      "a task that was deleted by mistake stays for a week, however often the job runs",
    ),
  },
  {
    id: "repair-takes-any-bytes",
    fault: "a repair replaces a file by other bytes",
    file: "src/router/routes/restored-files.ts",
    before: "!matches(file, part)",
    after: "false",
    killer: test(
      "test/files/whole-backups.test.ts",
      "the cluster replaces a file only by bytes with the hash of its record",
    ),
  },
  {
    id: "backup-job-in-open-folder",
    fault: "the job of root deletes in a folder that a service can change",
    file: "cli/install/backup-job.ts",
    before: '"files", GENERATIONS]',
    after: '"files"]',
    killer: test(
      "test/install/refusals.test.ts",
      "root installs no backup job into a folder that a service could change",
    ),
  },
];
