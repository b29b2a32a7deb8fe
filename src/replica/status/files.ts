/** Metrics and warnings about the file store. */
import { CLUSTER, type Finding, urgent } from "../../api/findings/finding.ts";
import type { Configuration } from "../../config/configuration.ts";
import { failingTransfers, storeUpMetric } from "../../files/health.ts";
import { fileStoreOf } from "../../files/index.ts";
import type { ReplicaReport } from "../../protocol/rpc.ts";
import type { FileUsage } from "../../state-machine/file-records.ts";
import { unfinishedOf } from "../../state-machine/state/file-usage.ts";
import { gauge } from "../../telemetry/prometheus.ts";
import type { ReplicaView } from "./health.ts";

export function fileMetrics(
  usage: FileUsage | undefined,
  { max_files, file_storage_mb }: Configuration,
): string {
  const unfinished = unfinishedOf(usage);
  return [
    gauge("troika_files", "Fully uploaded files.", (usage?.files ?? 0) - unfinished.files),
    gauge("troika_files_max", "Limit for troika_files. Above it, uploads are rejected.", max_files),
    gauge("troika_file_bytes", "Total size of fully uploaded files.", (usage?.bytes ?? 0) - unfinished.bytes),
    gauge(
      "troika_file_bytes_max",
      "Limit for troika_file_bytes. Above it, uploads are rejected.",
      file_storage_mb * 1_000_000,
    ),
    gauge("troika_unfinished_files", "Unfinished uploads.", unfinished.files),
    gauge("troika_unfinished_file_bytes", "Total declared size of unfinished uploads.", unfinished.bytes),
    gauge("troika_undeleted_files", "Deleted files that the store has failed to remove.", usage?.undeleted),
  ].join("");
}

export function storeReport({
  store,
  configuration,
}: ReplicaView): Pick<ReplicaReport, "transfers" | "keeps_versions"> {
  return {
    transfers: store?.state("requests")?.transfers,
    keeps_versions: fileStoreOf(configuration)?.keepsVersions?.(),
  };
}

/** Renders the store's health, except on a host, whose router does so. */
export function storeMetrics(view: ReplicaView): string {
  const { hosts, file_store } = view.configuration;
  if (hosts?.own !== undefined) return "";
  return storeUpMetric(
    view.name,
    file_store && failingTransfers(storeReport(view).transfers ?? []).length === 0,
  );
}

export function fileWarnings(usage: FileUsage | undefined): readonly Finding[] {
  const { undeleted = 0, error } = usage ?? {};
  if (undeleted === 0) return [];
  const files = undeleted === 1 ? "1 deleted file" : `${undeleted} deleted files`;
  return [
    urgent(
      "files-not-removed",
      CLUSTER,
      `the file store failed to remove ${files} (${error ?? "unknown error"}): see docs/files.md#watch-the-store`,
    ),
  ];
}

/**
 * Warns when file storage is nearly full. Usage rarely reaches the limit exactly, so we warn when less than
 * 10% is left, or an average file would no longer fit.
 */
export function capacityWarnings(
  usage: FileUsage | undefined,
  { file_storage_mb }: Configuration,
): readonly Finding[] {
  const { files = 0, bytes = 0 } = usage ?? {};
  const limit = file_storage_mb * 1_000_000;
  const freeBytes = Math.max(0, limit - bytes);
  if (freeBytes >= Math.max(limit / 10, bytes / Math.max(1, files))) return [];
  return [
    urgent(
      "file-storage-low",
      CLUSTER,
      `file storage is almost full, so files larger than ${freeBytes} bytes are rejected: raise FILE_STORAGE_MB, or delete finished tasks that you no longer need`,
    ),
  ];
}
