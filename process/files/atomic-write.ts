/**
 * Writes files atomically, so that a full disk or a crash can't leave one half written or destroy its
 * previous version.
 */
import { chmod, chown, realpath, rename, rm, stat, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";

type Content = string | Uint8Array;

/**
 * Errors after which we fall back to writing in place. A file can be writable but not replaceable if it is
 * mounted into a container, or if it or its directory belongs to another user.
 */
const NOT_REPLACEABLE: readonly unknown[] = ["EACCES", "EBUSY", "EPERM", "EROFS"];

function ignoreNotReplaceable(error: NodeJS.ErrnoException): false {
  if (NOT_REPLACEABLE.includes(error.code)) return false;
  throw error;
}

/**
 * Writes the next version of `path` to `partial`, with the same owner and mode. Returns false if `path`
 * cannot be replaced.
 */
async function stage(path: string, partial: string, content: Content, mode: number): Promise<boolean> {
  const old = await stat(path).catch(() => undefined);
  if (old?.isFile() === false) return false;
  await rm(partial, { force: true });
  await writeFile(partial, content, { flag: "wx", mode: old === undefined ? mode : 0o600, flush: true });
  if (old === undefined) return true;
  await chown(partial, old.uid, old.gid);
  await chmod(partial, old.mode);
  return true;
}

/**
 * Writes all the contents to temporary files before replacing any file, so that a failed write doesn't leave
 * a new proof next to old public inputs.
 *
 * @param files Maps paths to contents. If a path is a symbolic link, its target is replaced.
 * @param mode The permissions for files that don't exist yet.
 */
export async function writeAtomically(files: ReadonlyMap<string, Content>, mode = 0o666): Promise<void> {
  const writes = await Promise.all(
    Array.from(files, async ([given, content]) => {
      const path = await realpath(given).catch(() => given);
      return { path, content, partial: join(dirname(path), `.${basename(path)}.partial`), staged: false };
    }),
  );
  try {
    for (const write of writes)
      write.staged = await stage(write.path, write.partial, write.content, mode).catch(ignoreNotReplaceable);
    for (const { path, partial, content, staged } of writes) {
      const replaced = staged && (await rename(partial, path).then(() => true, ignoreNotReplaceable));
      if (!replaced) await writeFile(path, content, { mode });
    }
  } finally {
    for (const { partial } of writes) await rm(partial, { force: true }).catch(() => {});
  }
}
