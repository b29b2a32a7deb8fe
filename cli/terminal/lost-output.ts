/**
 * Notices when standard output can't be written. `console.log` ignores write errors, so a command would
 * otherwise report success with its result missing.
 */
import { fstatSync, fsyncSync, writeFileSync } from "node:fs";
import { Socket } from "node:net";
import { setImmediate } from "node:timers/promises";
import { describeError, isSystemError } from "../../process/system-error.ts";

let firstLoss: NodeJS.ErrnoException | undefined;

/** Watches every write to standard output from now on, and calls `onLoss` when the first one fails. */
export function watchOutput(onLoss: (error: NodeJS.ErrnoException) => void): void {
  const stdout: NodeJS.WritableStream = process.stdout;
  // Node's stream for a file ignores a partial write, which is how a disk usually fills up.
  if (!(stdout instanceof Socket)) Object.assign(stdout, { _write: writeWhole });
  stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (firstLoss !== undefined) return;
    firstLoss = error;
    onLoss(error);
  });
  // A message that can't be shown must not interrupt a change either.
  process.stderr.on("error", () => {});
}

function writeWhole(chunk: Uint8Array, _encoding: string, done: (error?: Error) => void): void {
  try {
    writeFileSync(process.stdout.fd, chunk);
  } catch (error) {
    done(error as Error);
    return;
  }
  done();
}

/** Waits until everything printed so far has been written, and returns the first error if there was one. */
export async function lostOutput(): Promise<NodeJS.ErrnoException | undefined> {
  if (process.stdout.writableLength > 0) await new Promise((resolve) => process.stdout.write("", resolve));
  // A stream emits its error only after the write has returned.
  await setImmediate();
  return firstLoss;
}

/**
 * Like {@link lostOutput}, but also syncs a file, because a network file system may report a full disk only
 * then.
 */
export async function unsavedOutput(): Promise<unknown> {
  const { fd = 1 } = process.stdout;
  try {
    if (fstatSync(fd).isFile()) fsyncSync(fd);
  } catch (error) {
    if (!isSystemError(error) || !["EINVAL", "ENOTSUP"].includes(error.code ?? "")) return error;
  }
  return lostOutput();
}

/** Explains a failed write, such as "no space left on device". */
export function describeLoss(error: unknown): string {
  return isSystemError(error) && error.code === "EPIPE" ? "the pipe was closed" : describeError(error);
}
