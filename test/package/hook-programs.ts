/**
 * Programs for the tests of the snarkjs hook. Each one calls every installed version of snarkjs with every
 * protocol, so a single process covers all the combinations of one module style.
 */

export interface Call {
  readonly version: string;
  readonly protocol: string;
  /**
   * Set if the hook didn't replace snarkjs's function. We skip the call in that case, because proving locally
   * is slow.
   */
  readonly is_local?: true;
  readonly error?: string;
  readonly proof?: object;
  readonly publicSignals?: readonly string[];
}

/** For each module style, the Node arguments that follow the hook's flag. */
export const STYLES = {
  "an ES module": "all.mjs",
  CommonJS: "all.cjs",
  "CommonJS under an ES module": "imports.mjs",
  "an ES module under CommonJS": "requires.cjs",
  "an ES module under tsx": "--import tsx typed.mts",
  "CommonJS under tsx": "--import tsx snarkjs-0.6/typed.ts",
  // Silence deprecation warnings, because this loader calls `module.register`, which Node 26 deprecates.
  "CommonJS under another loader": "--no-deprecation --import ./tracing.mjs imports.mjs",
} as const;

/**
 * Returns code that proves with every snarkjs version and protocol, and prints the outcomes.
 *
 * @param terminate The statement that stops snarkjs's threads.
 */
function proveAll(terminate: string): string {
  return `(async () => {
    const calls = [];
    for (const [version, snarkjs] of Object.entries(copies)) {
      for (const protocol of ["groth16", "plonk", "fflonk"].filter((name) => snarkjs[name])) {
        const { fullProve } = snarkjs[protocol];
        const outcome = fullProve.name !== "fullProve"
          ? { is_local: true }
          : await fullProve({ p: 2, s: 3 }, "mul.wasm", protocol + ".zkey").catch((error) => ({ error: error.message }));
        calls.push({ version, protocol, ...outcome });
      }
    }
    ${terminate};
    console.log(JSON.stringify(calls));
  })();`;
}

/** Prints whether the given version of snarkjs accepts each of its proofs in `calls.json`. */
const VERIFY = `const snarkjs = require("./snarkjs-" + process.argv[2] + "/index.cjs");
(async () => {
  const [keys, verdicts] = [{}, []];
  for (const { version, protocol, proof, publicSignals } of require("./calls.json")) {
    if (version !== process.argv[2]) continue;
    keys[protocol] ??= await snarkjs.zKey.exportVerificationKey(protocol + ".zkey");
    verdicts.push([protocol, await snarkjs[protocol].verify(keys[protocol], publicSignals, proof).catch(String)]);
  }
  console.log(JSON.stringify(verdicts));
  process.exit();
})();`;

/**
 * Returns the programs' source files, keyed by path. Each snarkjs version belongs to a separate workspace,
 * which simulates a library that depends on it.
 */
export function hookPrograms(versions: readonly string[], terminate: string): Record<string, string> {
  const copies = (codeOf: (version: string, at: number) => string) =>
    `const copies = { ${versions.map((version, at) => `"${version}": ${codeOf(version, at)}`).join(", ")} };`;
  const imports = versions.map((version, at) => `import * as v${at} from "./snarkjs-${version}/index.mjs";`);
  const module = [...imports, copies((_, at) => `v${at}`), proveAll(terminate)].join("\n");
  const common = [copies((version) => `require("./snarkjs-${version}/index.cjs")`), proveAll(terminate)].join(
    "\n",
  );
  const typed = "\nconst typed: number = 1;";
  const libraries = versions.flatMap((version) => [
    [
      `snarkjs-${version}/package.json`,
      JSON.stringify({ name: `library-${version}`, dependencies: { snarkjs: version } }),
    ],
    [`snarkjs-${version}/index.mjs`, 'export * from "snarkjs";'],
    [`snarkjs-${version}/index.cjs`, 'module.exports = require("snarkjs");'],
  ]);
  return {
    ...Object.fromEntries(libraries),
    "all.mjs": module,
    "all.cjs": common,
    "imports.mjs": 'import "./all.cjs";',
    "requires.cjs": 'require("./all.mjs");',
    "typed.mts": module + typed,
    // Put this file in a workspace, which is a CommonJS package, so that tsx compiles it as CommonJS.
    "snarkjs-0.6/typed.ts": `import "../all.cjs";${typed}`,
    "tracing.mjs": 'import { register } from "node:module"; register("./loader.mjs", import.meta.url);',
    "loader.mjs": `import { readFileSync } from "node:fs";
      export const load = (url, context, next) => url.endsWith("/all.cjs")
        ? { format: "commonjs", source: readFileSync(new URL(url)), shortCircuit: true }
        : next(url, context);`,
    "verify.cjs": VERIFY,
  };
}
