/**
 * Translates the operating system's errors, whose own messages look like `ENOENT: no such file or directory,
 * open 'x'`.
 */
import { getSystemErrorMap } from "node:util";

const PATH_ERRORS: Readonly<Record<string, (path: string) => string>> = {
  ENOENT: (path) => `${path} doesn't exist`,
  EISDIR: (path) => `${path} is a directory, not a file`,
  ENOTDIR: (path) => `${path} or one of its parents is a file, not a directory`,
  EEXIST: (path) => `${path} already exists`,
  EACCES: (path) => `this user doesn't have permission to access ${path}`,
  EROFS: (path) => `${path} is on a read-only file system`,
  ENOSPC: (path) => `there is no space left on the disk for ${path}`,
};

export function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && "syscall" in error;
}

export function isDiskFull(error: unknown): boolean {
  const { code, errno } = Object(error) as NodeJS.ErrnoException;
  // Node doesn't map the quota error to a code, so also check its Linux errno, 122.
  return code === "ENOSPC" || code === "EDQUOT" || errno === -122;
}

/** Rethrows any error except "no such file". */
export function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}

/**
 * Describes an error in a clause without a final period, such as "input.json doesn't exist". An error that
 * we don't recognize keeps its own message.
 *
 * @param subject What to call the file, instead of the error's own path. Pass it whenever you can, because
 *   the error of a failed read or write has no path.
 */
export function describeError(error: unknown, subject?: string): string {
  const about = (path: string | undefined, reason: string): string => (path ? `${path}: ${reason}` : reason);
  if (!isSystemError(error)) return about(subject, error instanceof Error ? error.message : String(error));
  const { code = "", errno = 0, syscall = "", message } = error;
  // Keep Node's own message for network errors, because it includes the address.
  if ("address" in error || "hostname" in error) return about(subject, message);
  const reason = getSystemErrorMap().get(errno)?.[1] ?? message;
  const path = subject ?? error.path;
  if (syscall.startsWith("spawn")) return `couldn't run ${path ?? "a program"}: ${reason}`;
  // Operations such as rename have a source and a destination. Mention both, since either could be at fault.
  if ("dest" in error) return about(subject ?? `couldn't ${syscall} ${path} to ${error.dest}`, reason);
  return (path && PATH_ERRORS[code]?.(path)) || about(path, reason);
}

/**
 * Like {@link describeError}, but for a file that was being created, where ENOENT means that the parent
 * directory is missing.
 */
export function describeWriteError(error: unknown, path: string): string {
  const isMissing = isSystemError(error) && error.code === "ENOENT";
  return isMissing ? `the directory for ${path} doesn't exist` : describeError(error, path);
}
