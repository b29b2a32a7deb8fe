/** Saves a file in Node so that it only appears once it is complete and verified. */

import { flushHandle } from "./flush-handle.ts";
import { checkDestination } from "./mistakes.ts";
import type { OpenFile } from "./node-files.ts";
import { requireNodeModule, sourceOf } from "./open-file.ts";

// The client loads all of its code for local files together.
export { requireNodeModule, sourceOf, writeAt } from "./open-file.ts";

/**
 * Errors after which we fall back to writing in place. A file can be writable but not replaceable if it is
 * mounted into a container, or if it or its directory belongs to another user.
 */
const NOT_REPLACEABLE: readonly unknown[] = ["EACCES", "EBUSY", "EPERM", "EROFS"];
/**
 * Paths such as /dev/stdout, which we must never replace. They can resolve to a regular file that the shell
 * has opened for appending.
 */
const DESCRIPTOR = /^\/dev\/(stdout$|stderr$|fd\/)/;
const LINKS_MAX = 40;
const COPIED_BYTES = 2 ** 20;

/** Resolves symbolic links, even if the target doesn't exist yet. */
async function targetOf(path: string): Promise<string> {
  const { readlink, realpath } = requireNodeModule("fs/promises");
  const { dirname, resolve } = requireNodeModule("path");
  let target = path;
  for (let links = 0; links < LINKS_MAX; links++) {
    const next = await readlink(target).catch(() => undefined);
    if (next === undefined) break;
    target = resolve(await realpath(dirname(target)), next);
  }
  return target;
}

async function copyInto(path: string, from: OpenFile): Promise<void> {
  const source = await sourceOf(from, path);
  const to = await requireNodeModule("fs/promises").open(path, DESCRIPTOR.test(path) ? "a" : "w");
  try {
    for (let at = 0; at < source.size; at += COPIED_BYTES)
      await to.writeFile(new Uint8Array(await source.slice(at, at + COPIED_BYTES).arrayBuffer()));
  } finally {
    await to.close();
  }
}

/**
 * Calls `fill` to write a temporary file, then renames it to `path`, preserving the old file's owner and
 * mode. Symbolic links are followed. If `path` is a pipe or a device, or can't be replaced, we copy the
 * contents into it instead.
 *
 * @param name Identifies the temporary file, so that `fill` can resume an earlier call with the same name.
 * @param isResumable Decides whether to keep the temporary file after an error.
 */
export async function save<Result>(
  path: string,
  name: string,
  fill: (file: OpenFile) => Promise<Result>,
  isResumable: (error: unknown) => boolean = () => false,
): Promise<Result> {
  const { constants, open, rename, rm, stat } = requireNodeModule("fs/promises");
  checkDestination(path);
  const old = await stat(path).catch(() => undefined);
  const ignoreNotReplaceable = (error: { readonly code?: unknown }): undefined => {
    if (old === undefined || !NOT_REPLACEABLE.includes(error.code)) throw error;
  };
  const target = old?.isFile() === false || DESCRIPTOR.test(path) ? undefined : await targetOf(path);
  const sibling =
    target &&
    (await open(`${target}.${name}.part`, constants.O_RDWR | constants.O_CREAT, 0o600).catch(
      ignoreNotReplaceable,
    ));
  const partial = sibling
    ? `${target}.${name}.part`
    : `${requireNodeModule("os").tmpdir()}/troika-${crypto.randomUUID()}.part`;
  const file = sibling || (await open(partial, "wx+", 0o600));
  let skipCleanup = false;
  try {
    const result = await fill(file);
    const replace = async (target: string): Promise<true> => {
      await flushHandle(file);
      if (old !== undefined) await file.chown(old.uid, old.gid).then(() => file.chmod(old.mode));
      await rename(partial, target);
      return true;
    };
    skipCleanup = Boolean(sibling && (await replace(target).catch(ignoreNotReplaceable)));
    if (!skipCleanup) await copyInto(path, file);
    return result;
  } catch (error) {
    skipCleanup = Boolean(sibling) && isResumable(error) && (await file.stat()).size > 0;
    throw error;
  } finally {
    await file.close();
    if (!skipCleanup) await rm(partial).catch(() => undefined);
  }
}
