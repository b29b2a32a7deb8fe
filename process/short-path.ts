/**
 * The longest path that we use as is. Unix socket paths are limited to 107 bytes, and programs such as Python
 * create their sockets in subdirectories of `TMPDIR`.
 */
import { lutimes, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";

const SHORT_BYTES = 40;
/** Where to create the symlink. In a container with a read-only root, only /dev/shm is writable. */
const LINK_DIRECTORIES = ["/tmp", "/dev/shm"];
/**
 * How often to touch the symlink, because systemd deletes anything in /tmp that has been unused for ten days.
 */
const TOUCH_MS = 3_600_000;

/**
 * Returns a short path to the directory, if necessary by creating a symlink that lasts until this process
 * exits. Falls back to the original path if that fails.
 */
export function createShortPath(directory: string): string {
  for (const parent of Buffer.byteLength(directory) > SHORT_BYTES ? LINK_DIRECTORIES : []) {
    try {
      const dir = mkdtempSync(join(parent, "troika-"));
      process.on("exit", () => rmSync(dir, { recursive: true, force: true }));
      const link = join(dir, "tmp");
      symlinkSync(directory, link);
      setInterval(() => lutimes(link, new Date(), new Date(), () => {}), TOUCH_MS).unref();
      return link;
    } catch {
      // Try the next location.
    }
  }
  return directory;
}
