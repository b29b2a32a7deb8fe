/** A finding is one thing that needs an operator's attention. docs/reference/health.md explains each code. */

export const FINDING_CODES = [
  "no-quorum",
  "no-leader",
  "no-fault-tolerance",
  "replica-down",
  "replica-silent",
  "replica-stalled",
  "replica-replacing",
  "membership-changing",
  "even-voters",
  "one-voter",
  "state-differs",
  "storage-repaired",
  "clock-wrong",
  "log-time-ahead",
  "release-skipped",
  "not-finalized",
  "tasks-rejected",
  "import-unfinished",
  "operation-store-low",
  "operation-store-full",
  "finished-queue-stalled",
  "no-worker",
  "tasks-unmatched",
  "workers-broken",
  "circuit-failing",
  "circuit-paused",
  "worker-failing",
  "pools-lost",
  "file-store-failing",
  "file-storage-low",
  "files-not-removed",
  "bucket-keeps-versions",
  "backup-missing",
  "backup-overdue",
  "backup-incomplete",
  "setting-unknown",
  "setting-differs",
  "settings-invalid",
  "restart-needed",
  "tokens-differ",
  "certificate-expiring",
  "hosts-too-far",
  "old-cluster-serving",
  "partial-view",
] as const;
export type FindingCode = (typeof FINDING_CODES)[number];

export interface Finding {
  readonly code: FindingCode;
  /** Whether somebody must act. Other findings were chosen by an operator, or may still resolve themselves. */
  readonly urgent: boolean;
  /** The name of a replica, circuit, worker or setting, or {@link CLUSTER}. */
  readonly subject: string;
  /** One line, without a final period. */
  readonly title: string;
  readonly details: readonly string[];
}

/** The subject of a finding that isn't about any one part of the cluster. */
export const CLUSTER = "cluster";

export function urgent(code: FindingCode, subject: string, title: string, ...details: string[]): Finding {
  return { code, urgent: true, subject, title, details };
}

/** Creates a finding that is shown, but doesn't fail a monitor. */
export function notice(...parts: Parameters<typeof urgent>): Finding {
  return { ...urgent(...parts), urgent: false };
}

/** Converts findings to the `warnings` of a response. */
export function titlesOf(findings: readonly Finding[]): string[] {
  return findings.map(({ title }) => title);
}
