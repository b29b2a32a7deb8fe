import module from "node:module";

/**
 * Returns the options that let a new thread use the compile cache, which the CLI enables only for the main
 * thread. Setting the variable in `process.env` would also pass it to users' commands.
 */
export function compileCacheOptions(): { readonly env?: Record<string, string> } {
  // Node 20 has no compile cache.
  const directory = module.getCompileCacheDir?.();
  return directory ? { env: { NODE_COMPILE_CACHE: directory, ...process.env } } : {};
}
