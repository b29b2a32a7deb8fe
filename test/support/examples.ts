/**
 * Runs the programs in `examples`, resolving `troika/client` to the source instead of a possibly stale build.
 */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const CLIENT = JSON.stringify(new URL("../../src/client/index.ts", import.meta.url).href);
const HOOK = `import { registerHooks } from "node:module";
registerHooks({ resolve: (name, context, next) => next(name === "troika/client" ? ${CLIENT} : name, context) });`;

export function examplePath(path: string): string {
  return fileURLToPath(new URL(`../../examples/${path}`, import.meta.url));
}

/** Runs an example and returns its stdout. */
export async function runExample(path: string): Promise<string> {
  const hook = `data:text/javascript,${encodeURIComponent(HOOK)}`;
  return (await promisify(execFile)(process.execPath, ["--import", hook, examplePath(path)])).stdout;
}
