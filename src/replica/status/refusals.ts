/**
 * Lists the ongoing conditions that make an otherwise healthy cluster reject new tasks. They are derived from
 * the state, so an idle replica can report them too.
 */
import { limitRefusal } from "../../state-machine/state/file-usage.ts";
import type { Engine } from "../engine.ts";
import { Admission } from "../leader/admission.ts";
import type { ReplicaView } from "./health.ts";

export function refusalsOf({ configuration }: ReplicaView, engine: Engine): string[] {
  const { max_backlog, max_backlog_bytes, max_files, file_storage_mb } = configuration;
  const { counts, files, unfinishedImport } = engine.stateMachine;
  const { tasks, bytes } = counts.backlog;
  const admission = new Admission(configuration, engine.store, engine.checkpoints, engine.applier);
  const upload = limitRefusal(
    files.usage,
    { bytes: 1 },
    { files: max_files, bytes: file_storage_mb * 1_000_000 },
  );
  const remedy = "add workers, cancel tasks, or raise the limit";
  return [
    admission.stateFull,
    admission.logFull,
    tasks >= max_backlog && `the backlog has reached ${max_backlog} tasks (MAX_BACKLOG): ${remedy}`,
    // The backlog rarely reaches this limit exactly, so treat it as full once an average task would no longer
    // fit.
    bytes + bytes / Math.max(1, tasks) > max_backlog_bytes &&
      `the backlog's inputs have reached the limit of ${max_backlog_bytes} bytes (MAX_BACKLOG_BYTES): ${remedy}`,
    unfinishedImport !== undefined && "an import is still in progress",
    upload && `their files cannot be uploaded: ${upload.detail}`,
  ].filter((reason) => typeof reason === "string");
}
