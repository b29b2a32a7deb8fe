/**
 * Detects copies of snarkjs that bypassed the hook. When `require` loads an ES module, older versions of Node
 * don't run hooks for that module's imports, so we have to search V8's list of loaded scripts.
 */
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { isEntry } from "./module-hooks.ts";
import { type Findings, warnOfCopy, warnOnce } from "./warnings.ts";

/**
 * Lists the files that V8 has loaded. This excludes our snarkjs wrapper, whose `sourceURL` isn't a file URL.
 * Throws if Node was built without the inspector.
 */
function loadedFiles(): readonly URL[] {
  const { Session }: typeof import("node:inspector") = createRequire(import.meta.url)("node:inspector");
  const session = new Session();
  const urls: string[] = [];
  session.connect();
  session.on("Debugger.scriptParsed", ({ params }) => urls.push(params.url));
  // The inspector reports all existing scripts before this call returns.
  session.post("Debugger.enable");
  session.disconnect();
  return urls.filter((url) => url.startsWith("file:")).map((url) => new URL(url));
}

function inspect(findings: Findings): void {
  const warn = (what: string) =>
    warnOnce(
      findings,
      "require",
      `${what} On Node ${process.versions.node}, the hook can't replace such a copy, so its proofs run on this machine. Load the module with import(), or upgrade to Node 22.22.3, 24.11.1 or 26.`,
    );
  try {
    const files = loadedFiles();
    for (const url of files) warnOfCopy(findings, fileURLToPath(url));
    if (files.some(isEntry)) warn("An ES module that was loaded with require() imports snarkjs.");
  } catch {
    warn("An ES module was loaded with require(), and may import snarkjs.");
  }
}

let isScheduled = false;

/**
 * Schedules an inspection in a microtask, so that consecutive `require` calls share one. It still runs before
 * any proof, because proving has to read files first.
 */
export function inspectSoon(findings: Findings): void {
  if (isScheduled) return;
  isScheduled = true;
  queueMicrotask(() => {
    isScheduled = false;
    inspect(findings);
  });
}
