// Compiles the benchmark circuits and caches the output.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const PROJECT = join(import.meta.dirname, "../..");
/**
 * The cache is inside the project because circom runs in WASI, where it can open only files under its working
 * directory.
 */
const CACHE = "worker-sim/circuits/.cache/bench";

export const cachedPath = (name: string): string => join(PROJECT, CACHE, name);

/** Writes `NAME.r1cs`, the wasm in `NAME_js`, and the sources of the C++ calculator in `NAME_cpp`. */
export function compile(name: string, source: string): void {
  console.log(`# making the files of ${CACHE}/${name}`);
  mkdirSync(cachedPath(""), { recursive: true });
  writeFileSync(cachedPath(`${name}.circom`), source);
  const options = ["--r1cs", "--wasm", "--c", "--O1", "-l", "node_modules", "-o", CACHE];
  const compiler = ["node_modules/circom2/cli.js", `${CACHE}/${name}.circom`, ...options];
  execFileSync(process.execPath, compiler, { cwd: PROJECT, stdio: ["ignore", "ignore", "inherit"] });
}
