/**
 * Private files with the output of failed commands. They can quote inputs, so they lie in the folder for temporary files, apart
 * from the spool, and go after an hour or with the pool.
 */
import { randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { lstat, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasExited, THIS_PROCESS } from "../../process/proc.ts";
import { removeAfterExit } from "../../process/remove-after-exit.ts";

const PREFIX = "troika-failed-";
const KEPT_MS = 3_600_000;
const FILES_MAX = 100;
const SWEEP_EVERY_MS = 300_000;

export interface FailedOutputs {
  /** Whether output that can quote a sealed input is kept too. */
  readonly keeps_sealed: boolean;
  /** Returns the path, or undefined if the file cannot be written. */
  keep(text: string): Promise<string | undefined>;
}

/** Removes the folders of this user's pools that ended together with their machine or container. */
async function sweep(root: string): Promise<void> {
  for (const name of (await readdir(root)).filter((name) => name.startsWith(PREFIX))) {
    const found = await lstat(join(root, name)).catch(() => undefined);
    if (found === undefined || found.uid !== process.getuid?.()) continue;
    if (hasExited(name.slice(PREFIX.length)) ?? Date.now() - found.mtimeMs > KEPT_MS)
      await rm(join(root, name), { recursive: true, force: true });
  }
}

export function openFailedOutputs(keeps_sealed: boolean, root = tmpdir()): FailedOutputs & { close(): void } {
  /** The files, oldest first, with the timers that remove them. */
  const files = new Map<string, NodeJS.Timeout>();
  let folder: { readonly path: string; readonly cancelRemoval: () => void } | undefined;
  const tidy = () => void sweep(root).catch(() => {});
  const sweeping = setInterval(tidy, SWEEP_EVERY_MS).unref();
  tidy();

  /** The system may clear old temporary folders while the pool runs. */
  function ownFolder(): string {
    if (folder !== undefined && existsSync(folder.path)) return folder.path;
    folder?.cancelRemoval();
    const path = mkdtempSync(join(root, `${PREFIX}${THIS_PROCESS}.`));
    folder = { path, cancelRemoval: removeAfterExit(path) };
    return path;
  }

  async function remove(path: string): Promise<void> {
    clearTimeout(files.get(path));
    files.delete(path);
    await rm(path, { force: true }).catch(() => {});
  }

  return {
    keeps_sealed,
    async keep(text) {
      try {
        const path = join(ownFolder(), `${randomUUID()}.log`);
        files.set(path, setTimeout(remove, KEPT_MS, path).unref());
        for (const old of [...files.keys()].slice(0, -FILES_MAX)) await remove(old);
        await writeFile(path, text, { mode: 0o600 });
        return path;
      } catch {
        // A full disk must not hide the failure itself.
        return undefined;
      }
    },
    close() {
      clearInterval(sweeping);
      for (const timer of files.values()) clearTimeout(timer);
      if (folder !== undefined) rmSync(folder.path, { recursive: true, force: true });
      folder?.cancelRemoval();
    },
  };
}
