/** The path of a socket has at most 107 bytes, and programs such as Python make theirs deep in `TMPDIR`. */
import { lutimes, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";

const SHORT_BYTES = 40;
/** A container with a read-only root has only the second. */
const PLACES = ["/tmp", "/dev/shm"];
/** systemd removes what has not been used in /tmp for ten days. */
const TOUCH_MS = 3_600_000;

/** Returns a short path of the directory, which lasts until this process exits. If none can be made, it returns the given one. */
export function shortPathOf(directory: string): string {
  for (const place of Buffer.byteLength(directory) > SHORT_BYTES ? PLACES : []) {
    try {
      const folder = mkdtempSync(join(place, "troika-"));
      process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
      const link = join(folder, "tmp");
      symlinkSync(directory, link);
      setInterval(() => lutimes(link, new Date(), new Date(), () => {}), TOUCH_MS).unref();
      return link;
    } catch {
      // The next place may be writable.
    }
  }
  return directory;
}
