/** Replaces the ES module of snarkjs by one that exports the same, with the proving functions of `register.ts`. */

/** The name of the global symbol under which `register.ts` offers its function `replace`. */
export const REPLACE = "troika.snarkjs.replace";
const ORIGINAL = "troika-original";

function wrapperOf(url: string) {
  if (!url.startsWith("file:")) return undefined;
  const original = new URL(url);
  if (!original.pathname.endsWith("/snarkjs/main.js") || original.searchParams.has(ORIGINAL))
    return undefined;
  original.searchParams.set(ORIGINAL, "");
  const from = JSON.stringify(original.href);
  const source = `import * as own from ${from};
export * from ${from};
export const { groth16, plonk, fflonk } = globalThis[Symbol.for("${REPLACE}")](own);`;
  return { format: "module", source, shortCircuit: true };
}

/** This is a hook for both `module.register` and `module.registerHooks`. */
export function load<Context, Loaded>(
  url: string,
  context: Context,
  next: (url: string, context: Context) => Loaded,
): Loaded | NonNullable<ReturnType<typeof wrapperOf>> {
  return wrapperOf(url) ?? next(url, context);
}
