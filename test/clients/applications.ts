/**
 * Lists the applications that stand in for users' programs. Each directory in `applications` holds those that
 * were written for one release, and `NAME.out` is what `NAME` must print.
 */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const APPLICATIONS = fileURLToPath(new URL("applications", import.meta.url));

export interface Application {
  /** The release and the file's name, such as `0.9.0/shop.go`. */
  readonly name: string;
  readonly path: string;
  readonly output: string;
}

/** Returns the applications whose files have this extension. */
export function applications(extension: string): readonly Application[] {
  const names = globSync(`*/*.${extension}`, { cwd: APPLICATIONS }).sort();
  if (names.length === 0) throw new Error(`There is no application with the extension ${extension}.`);
  return names.map((name) => {
    const path = join(APPLICATIONS, name);
    return { name, path, output: readFileSync(`${path}.out`, "utf8") };
  });
}
