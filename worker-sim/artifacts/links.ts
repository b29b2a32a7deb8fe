/** Creates links in ARTIFACTS_DIR, and explains the failure on a volume that doesn't support them. */
import { link, symlink } from "node:fs/promises";
import { ArtifactProblem } from "./problem.ts";

/** The error codes that mean links aren't supported. Network and FUSE file systems use a variety of them. */
const UNSUPPORTED: readonly unknown[] = ["EIO", "EPERM", "ENOTSUP", "ENOSYS", "EXDEV", "EMLINK"];

function explain(kind: string, cause: NodeJS.ErrnoException): never {
  if (!UNSUPPORTED.includes(cause.code)) throw cause;
  throw new ArtifactProblem(
    "ARTIFACTS_DIR",
    `couldn't create a ${kind} link (${cause.code}). This directory must support ${kind} links, which many shared volumes don't. Use a local disk instead.`,
    { cause },
  );
}

export function hardLink(existing: string, path: string): Promise<void> {
  return link(existing, path).catch((error) => explain("hard", error));
}

export function symbolicLink(target: string, path: string): Promise<void> {
  return symlink(target, path).catch((error) => explain("symbolic", error));
}
