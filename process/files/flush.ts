import { fstatSync, fsync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { promisify } from "node:util";

/**
 * Use this instead of `file.sync()`, which Yarn's Plug'n'Play doesn't implement. We call `fsync` only there,
 * because Node's permission model forbids it.
 */
export function flushHandle(file: FileHandle): Promise<void> {
  return process.versions.pnp ? promisify(fsync)(file.fd) : file.sync();
}

/**
 * Rethrows `error` unless it means that the file system can't fsync a directory, as on network shares. In
 * that case, there is nothing more we can do.
 */
function ignoreUnsupportedDirectorySync(error: unknown, descriptor: number): void {
  const { code = "" } = error as NodeJS.ErrnoException;
  if (!["EINVAL", "ENOTSUP", "ENOSYS", "EBADF"].includes(code) || !fstatSync(descriptor).isDirectory())
    throw error;
}

/** Syncs a file's contents or a directory's entries to disk, so that they survive a power failure. */
export async function flush(path: string): Promise<void> {
  const file = await open(path);
  await flushHandle(file)
    .catch((error: unknown) => ignoreUnsupportedDirectorySync(error, file.fd))
    .finally(() => file.close());
}
