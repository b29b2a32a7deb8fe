/** Renders a one-line progress bar for a batch of tasks. */
import { repairText } from "../../src/api/failing-worker.ts";
import { fileSize } from "../../src/util/bytes.ts";

export interface RunProgress {
  readonly total: number;
  /** The number of finished inputs, including failed ones. */
  readonly done: number;
  readonly failed: number;
  /**
   * How many tasks finished during this run and how long they took, for estimating the remaining time.
   * Earlier results are excluded, because they would skew it.
   */
  readonly pace: { readonly tasks: number; readonly ms: number };
  /** With `--as-file`, the upload progress in bytes. */
  readonly uploads?: { readonly done: number; readonly total: number };
  /** The latest error, if the circuit's provers appear to be broken. */
  readonly repair?: string | undefined;
}

const WIDTH = 16;

export function approximateDuration(ms: number): string {
  const seconds = Math.ceil(ms / 1_000);
  if (seconds < 100) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 100 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

export function progressBar({ total, done, failed, pace, uploads, repair }: RunProgress): string {
  const bar = "#".repeat(Math.floor((WIDTH * done) / total)).padEnd(WIDTH, "-");
  const left =
    pace.tasks > 0 &&
    done < total &&
    `about ${approximateDuration(((total - done) * pace.ms) / pace.tasks)} left`;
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
