import module from "node:module";

/**
 * Returns the worker options that enable Node's compile cache in a new thread. The CLI enables the cache only
 * for the main thread. We don't set NODE_COMPILE_CACHE in `process.env`, because users' commands would
 * inherit it.
 */
export function compileCacheOptions(): { readonly env?: Record<string, string> } {
  const directory = module.getCompileCacheDir();
  return directory ? { env: { NODE_COMPILE_CACHE: directory, ...process.env } } : {};
}

/** Lets later threads use the modules that this one has compiled. Node would save them only when it exits. */
export const saveCompileCache = (): void => module.flushCompileCache();
