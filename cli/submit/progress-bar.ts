/** The state of a run of many tasks, in one line. */

export interface RunProgress {
  readonly total: number;
  /** Inputs that need nothing more, including those that failed. */
  readonly done: number;
  readonly failed: number;
  /** How many tasks have ended during this run, and the time up to the last of them. Earlier results say nothing about the speed. */
  readonly pace: { readonly tasks: number; readonly ms: number };
}

const WIDTH = 16;

export function roughly(ms: number): string {
  const seconds = Math.ceil(ms / 1_000);
  if (seconds < 100) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 100 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

export function progressBar({ total, done, failed, pace }: RunProgress): string {
  const bar = "#".repeat(Math.floor((WIDTH * done) / total)).padEnd(WIDTH, "-");
  return [
    `[${bar}] ${done} of ${total}`,
    ...(failed === 0 ? [] : [`${failed} failed`]),
    ...(pace.tasks === 0 ? [] : [`about ${roughly(((total - done) * pace.ms) / pace.tasks)} left`]),
  ].join(", ");
}
