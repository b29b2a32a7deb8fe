/** Explains common mistakes in calls to the client. Browser bundles omit these checks to stay small. */
import { connectionFailure } from "./connection-errors.ts";
import { nodeModule } from "./node-files.ts";

export function checkTaskIds(ids: unknown): void {
  if (!(Symbol.iterator in Object(ids) || Symbol.asyncIterator in Object(ids)))
    throw new TypeError("waitMany needs a list of task IDs, such as the task_id of each item in a batch");
}

export function checkTaskId(id: unknown): void {
  if (typeof id !== "string")
    throw new TypeError("a task ID isn't a string; pass each task's task_id, and skip rejected batch items");
}

/**
 * Throws if `path` is a directory or its parent is missing, so that we fail before the download starts. The
 * error has the same `code` that opening the file would produce.
 */
export function checkDestination(path: string): void {
  const fs = nodeModule("fs");
  if (fs === undefined || typeof path !== "string") return;
  const stat = (target: string) => fs.statSync(target, { throwIfNoEntry: false });
  const failure = (code: string, reason: string): Error =>
    Object.assign(new Error(`can't save to ${path}, because ${reason}`), { code, path, syscall: "open" });
  if (stat(path)?.isDirectory()) throw failure("EISDIR", "it is a directory; add a file name");
  if (stat(nodeModule("path")?.dirname(path) ?? ".") === undefined)
    throw failure("ENOENT", "its directory doesn't exist");
}

const warned = new Set<string>();

/**
 * Warns once if the server at an HTTPS address doesn't speak HTTPS. The address is probably wrong, but the
 * client keeps retrying in case a network's login page is intercepting the connection.
 */
export function warnOfWrongScheme({ cause, message }: Error): void {
  if (connectionFailure(cause) !== "not-https" || warned.has(message)) return;
  warned.add(message);
  console.warn(`troika: ${message}. Retrying in case this is temporary.`);
}
