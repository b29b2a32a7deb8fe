import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT: string = resolve(fileURLToPath(new URL("..", import.meta.url)));

/** The directory with the state of all local clusters. */
export function stateRootOf({ state }: { readonly state: string | undefined }): string {
  return state === undefined ? join(ROOT, ".troika") : resolve(state);
}
