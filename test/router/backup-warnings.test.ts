import { expect, test } from "vitest";
import { titlesOf } from "../../src/api/findings/finding.ts";
import type { ReplicaReport } from "../../src/protocol/rpc.ts";
import { backupWarnings, lastBackupAt } from "../../src/router/health/backup-warnings.ts";

const hoursAgo = (hours: number): number => Date.now() - hours * 3_600_000;
const backup = (hours: number) => ({ folder_id: "f", time: hoursAgo(hours), lacking_files: 0 });

test.each<[string, readonly Partial<ReplicaReport>[], readonly string[]]>([
  ["the cluster expects no report", [{}], []],
  ["it has had none", [{ backup: null }, { backup: null }], ["no backup has been recorded"]],
  [
    "the last one is 25 hours old, and a replica is behind",
    [{ backup: backup(49) }, { backup: backup(25) }],
    [],
  ],
  ["it is 27 hours old", [{ backup: backup(27) }, { backup: backup(27) }], ["overdue"]],
  [
    "a host's job has saved only the data",
    [{ backup: backup(1), last_backup_ms: hoursAgo(27) }],
    ["journalctl"],
  ],
])("reports the expected backup warnings: %s", (_, reports, expected) => {
  const reported = reports.map(
    (value) => ({ node_id: "n", answered_ms: 1, seen: { ok: true, value: value as ReplicaReport } }) as const,
  );
  expect(titlesOf(backupWarnings(reported))).toEqual(expected.map((words) => expect.stringContaining(words)));
});

test.each<[readonly object[], number | undefined]>([
  [[{ backup: null }, {}], undefined],
  [[{ backup: { time: 1_000 } }, { backup: { time: 2_000 } }], 2_000],
  [[{ backup: { time: 2_000 }, last_backup_ms: 1_000 }, { backup: { time: 2_000 } }], 1_000],
  [[{ backup: { time: 2_000 }, last_backup_ms: 0 }], undefined],
])("with the reports %j, the last successful backup was at %s", (reports, ms) => {
  const reported = reports.map(
    (value) => ({ node_id: "n", answered_ms: 1, seen: { ok: true, value: value as ReplicaReport } }) as const,
  );
  expect(lastBackupAt(reported)).toBe(ms && new Date(ms).toISOString());
});
