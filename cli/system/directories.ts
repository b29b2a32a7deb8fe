import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { INSTALLATION, PACKAGED } from "../../process/installation.ts";

function projectAround(directory: string): string | undefined {
  if (["wrangler.toml", "package.json"].some((name) => existsSync(join(directory, name)))) return directory;
  return dirname(directory) === directory ? undefined : projectAround(dirname(directory));
}

/**
 * The project root, which holds `wrangler.toml` and the local state. It is either Troika's clone or the
 * user's project that we were run from.
 */
export const ROOT: string = PACKAGED ? (projectAround(process.cwd()) ?? process.cwd()) : INSTALLATION;

/** The directory with the state of all local clusters. */
export function stateRootOf({ state }: { readonly state: string | undefined }): string {
  return state === undefined ? join(ROOT, ".troika") : resolve(state);
}
