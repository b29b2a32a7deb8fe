/** Faults in the installers, which run as root. */
import { type Mutation, test } from "../mutation.ts";

const REFUSALS = "test/install/preconditions.test.ts";
const LOSSES = "test/install/losses.system.test.ts";

export const install: readonly Mutation[] = [
  {
    id: "cluster-over-missing-disk",
    fault: "a new cluster is created while the server's disk is not mounted",
    file: "cli/install/inspect.ts",
    before: "record?.host !== undefined ||",
    after: "false ||",
    killer: test(
      REFUSALS,
      "the installer won't create a new cluster over existing data, or while the server's disk is unmounted",
    ),
  },
  {
    id: "cluster-over-data",
    fault: "a new cluster is created over data that has lost its host.json",
    file: "cli/install/inspect.ts",
    before: 'entries.includes("storage") ||',
    after: "false ||",
    killer: test(
      REFUSALS,
      "the installer won't create a new cluster over existing data, or while the server's disk is unmounted",
    ),
  },
  {
    id: "backup-without-disk",
    fault: "backups fill the system's disk while their own is not mounted",
    file: "cli/install/backup-job.ts",
    before: "requireMounted(root, directory)",
    after: '"/"',
    killer: test(REFUSALS, "--backup-to requires a mounted disk and a safe directory"),
  },
  {
    id: "backup-open-to-services",
    fault: "root saves the authority's key in a folder that a service can change",
    file: "cli/install/backup-job.ts",
    before: 'for (const name of ["", "files", GENERATIONS]) requireProtected(join(directory, name));',
    after: "",
    killer: test(REFUSALS, "--backup-to requires a mounted disk and a safe directory"),
  },
  {
    id: "unit-takes-any-text",
    fault: "a folder's name can add lines to a unit that runs as root",
    file: "cli/install/backup-job.ts",
    before: "  unitWord(directory);\n",
    after: "",
    killer: test(REFUSALS, "--backup-to requires a mounted disk and a safe directory"),
  },
  {
    id: "dry-run-installs",
    fault: "--dry-run changes the machine",
    file: "cli/install/host.ts",
    before: "if (options.dryRun) {",
    after: "if (false) {",
    killer: test(REFUSALS, "a dry run shows the steps"),
  },
  {
    id: "node-of-one-user",
    fault: "the units name a Node that no service can run",
    file: "cli/install/machine.ts",
    before: "if (closedNode !== undefined)",
    after: "if (false)",
    killer: test(
      REFUSALS,
      "the installer gives a helpful error if it isn't root, systemd is missing, or Node is installed per user",
    ),
  },
  {
    id: "node-of-one-revision",
    fault: "the units name a Node that its next upgrade deletes",
    file: "cli/install/machine.ts",
    before: 'return link ?? (dirname(execPath) === "/usr/bin" ? execPath : PATHS.node);',
    after: "return execPath;",
    killer: test(REFUSALS, "services use a Node path that survives Node upgrades"),
  },
  {
    id: "upgrade-makes-new-keys",
    fault: "an upgrade replaces a lost authority, and locks all clients out",
    file: "cli/install/inspect.ts",
    before: "missing.length === 0",
    after: "true",
    killer: test(LOSSES, "an upgrade doesn't generate new keys if %s is missing"),
  },
  {
    id: "restore-over-server",
    fault: "a restore is accepted on a server that has other data",
    file: "cli/install/plan-restore.ts",
    before: 'found.type !== "installed" && found.restore.export_id === record.export_id',
    after: "true",
    killer: test(LOSSES, "a restore can be rerun after a new backup has archived or replaced its export"),
  },
  {
    id: "installers-at-once",
    fault: "two installers change one machine at the same time",
    file: "cli/install/machine.ts",
    before: 'await withDirectoryLock({ folder: directory, name: "install", busy }, async () => {',
    after: "await Promise.resolve().then(async () => {",
    killer: test(
      LOSSES,
      "the installer's lock blocks a concurrent installation, but an unprivileged user's lock doesn't",
    ),
  },
];
