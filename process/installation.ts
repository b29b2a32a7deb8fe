/**
 * Detects whether Troika is running from a source checkout, an npm package or a release archive. The last two
 * must be treated as read-only.
 */
import { existsSync } from "node:fs";
import { resolve, sep } from "node:path";

/** True in the npm package and the release archive, where this file has been compiled to JavaScript. */
export const PACKAGED: boolean = import.meta.url.endsWith(".js");

/** The directory that contains Troika's package.json. */
export const INSTALLATION: string = resolve(import.meta.dirname, PACKAGED ? "../../.." : "..");

/** True in the release archive, which bundles Node but not wrangler. */
export const ARCHIVED: boolean = PACKAGED && existsSync(resolve(INSTALLATION, "bin/node"));

/** The arguments to pass to Node to run the CLI. */
export const LAUNCHER: readonly string[] = ["--no-warnings", resolve(INSTALLATION, "cli/troika.js")];

/** Commands that have their own npm script in a source checkout. */
const SCRIPTS: ReadonlyMap<string, string> = new Map([
  ["start", "npm start"],
  ["smoke", "npm run smoke --"],
]);

/**
 * Formats a `troika` command as the user would have to type it in a source checkout, in a project or on a
 * server.
 */
export function commandLine(words: string): string {
  const script = SCRIPTS.get(words);
  // npm finds its scripts only inside the checkout. Elsewhere, the manual tells users to define an alias.
  const isInside = `${process.cwd()}${sep}`.startsWith(INSTALLATION + sep);
  if (!PACKAGED) return script ?? (isInside ? `npm run troika -- ${words}` : `troika ${words}`);
  // On an installed server, commands need sudo to read the operator's token.
  const hasSudo = process.env.SUDO_USER !== undefined && process.getuid?.() === 0;
  if (ARCHIVED && words !== "start")
    return `${hasSudo && script === undefined ? "sudo " : ""}troika ${words}`;
  return `${hasSudo && script === undefined ? "sudo" : "npx"} troika ${words}`;
}
