/**
 * Injects a fault through a module loader hook, without modifying any file. The hook must be installed before
 * the target module is loaded, so import that module dynamically.
 */
import { registerHooks } from "node:module";
import { mutationNamed } from "./faults/index.ts";
import { applyMutation } from "./mutation.ts";

const ROOT = new URL("../../", import.meta.url).href;

/**
 * Installs the loader hook for a mutation. Throws if the ID is unknown. Importing the target file throws
 * unless the text to replace occurs exactly once.
 */
export function install(id: string): void {
  const mutation = mutationNamed(id);
  registerHooks({
    load: (url, context, next) => {
      const loaded = next(url, context);
      if (url !== `${ROOT}${mutation.file}` || loaded.source == null) return loaded;
      const source =
        typeof loaded.source === "string" ? loaded.source : new TextDecoder().decode(loaded.source);
      return { ...loaded, source: applyMutation(source, mutation) };
    },
  });
}
