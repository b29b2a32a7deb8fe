/** The state of a run of many tasks, in one line. */
import { repairText } from "../../src/api/failing-worker.ts";
import { fileSize } from "./progress.ts";

export interface RunProgress {
  readonly total: number;
  /** Inputs that need nothing more, including those that failed. */
  readonly done: number;
  readonly failed: number;
  /** How many tasks have ended during this run, and the time up to the last of them. Earlier results say nothing about the speed. */
  readonly pace: { readonly tasks: number; readonly ms: number };
  /** The files of `--as-file`: how many of their bytes need no further upload. */
  readonly uploads?: { readonly done: number; readonly total: number };
  /** The last error, while the circuit's provers seem broken. */
  readonly repair?: string | undefined;
}

const WIDTH = 16;

export function roughly(ms: number): string {
  const seconds = Math.ceil(ms / 1_000);
  if (seconds < 100) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 100 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

export function progressBar({ total, done, failed, pace, uploads, repair }: RunProgress): string {
  const bar = "#".repeat(Math.floor((WIDTH * done) / total)).padEnd(WIDTH, "-");
  const left =
    pace.tasks > 0 && done < total && `about ${roughly(((total - done) * pace.ms) / pace.tasks)} left`;
  return [
    `[${bar}] ${done} of ${total}`,
    failed > 0 && `${failed} failed`,
    uploads &&
      uploads.done < uploads.total &&
      `${fileSize(Math.round(uploads.done))} of ${fileSize(uploads.total)} sent`,
    repair === undefined ? left : repairText({ error: repair }),
  ]
    .filter(Boolean)
    .join(", ");
}
