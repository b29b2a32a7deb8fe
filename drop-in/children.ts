/**
 * Detects whether this process has started a child that also loads the hook. There may be a shell or another
 * program between the two, so the parent passes the path of an empty marker file in the environment, and the
 * child's hook deletes that file.
 */
import { randomUUID } from "node:crypto";
import { subscribe } from "node:diagnostics_channel";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, resolve } from "node:path";

const PARENT = "_TROIKA_HOOK_PARENT";
const MARKER = /^troika-hook-[\da-f-]{36}$/;

/**
 * Runs `action` and returns false if it throws. The user's program must keep working even if the temporary
 * directory is read-only. At worst, it prints an unnecessary warning.
 */
function succeeds(action: () => void): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}

/**
 * Tells the parent process that this one has loaded the hook, and starts watching for children that load it.
 *
 * @param isNeeded Returns whether the caller still needs the result.
 * @returns A function that stops watching and returns whether any child has loaded the hook.
 */
export function watchChildren(isNeeded: () => boolean): () => boolean {
  const parent = process.env[PARENT] ?? "";
  if (MARKER.test(basename(parent))) succeeds(() => rmSync(parent));
  const marker = resolve(tmpdir(), `troika-hook-${randomUUID()}`);
  process.env[PARENT] = marker;
  let isMarked = false;
  let hadHookedChild: boolean | undefined;
  // Node publishes to this channel before it spawns the child, so the marker is created in time.
  subscribe("child_process", () => {
    if (hadHookedChild === undefined && isNeeded())
      isMarked ||= succeeds(() => writeFileSync(marker, "", { flag: "wx" }));
  });
  return () => {
    hadHookedChild ??= isMarked && !existsSync(marker);
    if (isMarked) succeeds(() => rmSync(marker));
    return hadHookedChild;
  };
}
