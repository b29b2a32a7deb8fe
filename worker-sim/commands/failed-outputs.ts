/**
 * Saves the output of failed commands for debugging. The output can contain inputs, so the files are private
 * and live in the system's temporary directory instead of the spool. They are deleted after an hour, or when
 * the pool exits.
 */
import { randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { lstat, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasExited, THIS_PROCESS } from "../../process/proc.ts";
import { removeAfterExit } from "../../process/remove-after-exit.ts";

const PREFIX = "troika-failed-";
const RETENTION_MS = 3_600_000;
const FILES_MAX = 100;
const SWEEP_EVERY_MS = 300_000;

export interface FailedOutputs {
  /** Whether to save a command's output even if it may contain a sealed task's input. */
  readonly keeps_sealed: boolean;
  /** Saves `text` to a new file and returns its path, or undefined if the write fails. */
  keep(text: string): Promise<string | undefined>;
}

/**
 * Removes directories that this user's earlier pools left behind when their machine or container went down.
 */
async function sweep(root: string): Promise<void> {
  for (const name of (await readdir(root)).filter((name) => name.startsWith(PREFIX))) {
    const found = await lstat(join(root, name)).catch(() => undefined);
    if (found === undefined || found.uid !== process.getuid?.()) continue;
    if (hasExited(name.slice(PREFIX.length)) ?? Date.now() - found.mtimeMs > RETENTION_MS)
      await rm(join(root, name), { recursive: true, force: true });
  }
}

export function openFailedOutputs(keepsSealed: boolean, root = tmpdir()): FailedOutputs & { close(): void } {
  /** The files, oldest first, with the timers that remove them. */
  const files = new Map<string, NodeJS.Timeout>();
  let directory: { readonly path: string; readonly cancelRemoval: () => void } | undefined;
  const startSweep = () => void sweep(root).catch(() => {});
  const sweeping = setInterval(startSweep, SWEEP_EVERY_MS).unref();
  startSweep();

  /**
   * Returns this pool's directory, creating it if necessary. The system may clean up old temporary
   * directories while the pool is running.
   */
  function ownDirectory(): string {
    if (directory !== undefined && existsSync(directory.path)) return directory.path;
    directory?.cancelRemoval();
    const path = mkdtempSync(join(root, `${PREFIX}${THIS_PROCESS}.`));
    directory = { path, cancelRemoval: removeAfterExit(path) };
    return path;
  }

  async function remove(path: string): Promise<void> {
    clearTimeout(files.get(path));
    files.delete(path);
    await rm(path, { force: true }).catch(() => {});
  }

  return {
    keeps_sealed: keepsSealed,
    async keep(text) {
      try {
        const path = join(ownDirectory(), `${randomUUID()}.log`);
        files.set(path, setTimeout(remove, RETENTION_MS, path).unref());
        for (const old of [...files.keys()].slice(0, -FILES_MAX)) await remove(old);
        await writeFile(path, text, { mode: 0o600 });
        return path;
      } catch {
        // Saving is best effort. An error here, such as a full disk, must not mask the command's failure.
        return undefined;
      }
    },
    close() {
      clearInterval(sweeping);
      for (const timer of files.values()) clearTimeout(timer);
      if (directory !== undefined) rmSync(directory.path, { recursive: true, force: true });
      directory?.cancelRemoval();
    },
  };
}
