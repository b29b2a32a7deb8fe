/** Lists the applications that stand in for users' programs. `NAME.out` is what `NAME` must print. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const APPLICATIONS = fileURLToPath(new URL("applications", import.meta.url));

export interface Application {
  /** The file's name, such as `shop.go`. */
  readonly name: string;
  readonly path: string;
  readonly output: string;
}

/** Returns the applications whose files have this extension. */
export function applications(extension: string): readonly Application[] {
  const names = globSync(`*.${extension}`, { cwd: APPLICATIONS }).sort();
  if (names.length === 0) throw new Error(`There is no application with the extension ${extension}.`);
  return names.map((name) => {
    const path = join(APPLICATIONS, name);
    return { name, path, output: readFileSync(`${path}.out`, "utf8") };
  });
}
