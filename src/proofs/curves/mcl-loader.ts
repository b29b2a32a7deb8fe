// Extracts the WebAssembly module from the mcl-wasm package, which ships it only as a base64 string inside
// its loader.

export const MCL_LOADER = "mcl-wasm/dist/mcl_c.js";

/** Extracts the base64-encoded module from the loader's source code. */
export function moduleIn(loader: string): string {
  const [, base64] = /wasmBase64 = '([^']+)'/.exec(loader) ?? [];
  if (base64 !== undefined) return base64;
  throw new Error(
    `${MCL_LOADER} contains no WebAssembly: install the version of mcl-wasm listed in package.json`,
  );
}
