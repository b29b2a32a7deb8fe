/**
 * Refuses a Node that is too old. npm only warns about `engines`, and the first failure would name no cause.
 * In earlier releases of Node 26, malformed JSON can corrupt the process's memory (CVE-2026-143945).
 */
const NODE_MIN = "26.15.1";

/** Bun, Deno and workerd report a version of Node too, but only Node itself has one of undici. */
export function requireSupportedNode(versions = Object(globalThis).process?.versions): void {
  if (versions?.undici && versions.node.localeCompare(NODE_MIN, "en", { numeric: true }) < 0)
    throw new Error(
      `This is Node ${versions.node}, but Troika needs ${NODE_MIN} or later. Install it from nodejs.org.`,
    );
}
