/** Where Troika itself is: in a clone, or in the installed package, into which nothing may be written. */
import { resolve } from "node:path";

/** Only the package contains this file as JavaScript. */
export const PACKAGED: boolean = import.meta.url.endsWith(".js");

/** The folder with Troika's package.json. */
export const INSTALLATION: string = resolve(import.meta.dirname, PACKAGED ? "../../.." : "..");

/** The arguments with which Node runs the command line. */
export const LAUNCHER: readonly string[] = ["--no-warnings", resolve(INSTALLATION, "cli/troika.js")];

/** Messages name the commands of a clone. In the package they are called otherwise. */
export function worded(text: string): string {
  if (!PACKAGED) return text;
  // On an installed server, only commands with sudo have the operator's token.
  const hasSudo = process.env.SUDO_USER !== undefined && process.getuid?.() === 0;
  return text
    .replaceAll("npm run troika -- ", hasSudo ? "sudo troika " : "npx troika ")
    .replaceAll(/npm (?:run )?(start|demo|deploy|smoke)\b(?: --(?= ))?/g, "npx troika $1");
}
