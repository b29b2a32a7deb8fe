/**
 * Writes the Worker's files for workerd. The npm package ships them prebuilt, whereas a clone builds them
 * from source.
 */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { INSTALLATION, PACKAGED } from "../../process/installation.ts";
import { buildOrReuse } from "./build-cache.ts";
import { OPTIONAL_VERIFIERS } from "./optional-verifiers.ts";

const PACKAGED_WORKER = join(INSTALLATION, "dist", "worker");

/** The modules that a Worker must import to enable all optional verifiers. */
export const VERIFIER_MODULES = OPTIONAL_VERIFIERS.map((name) =>
  PACKAGED ? join(PACKAGED_WORKER, `${name}.js`) : join(INSTALLATION, "src", `${name}.ts`),
);
const VERIFIER_SCRIPTS = OPTIONAL_VERIFIERS.map((name) => `${name}.js`);

const wasmIn = (directory: string): readonly string[] =>
  readdirSync(directory).filter((name) => name.endsWith(".wasm"));

function copyPackaged(outdir: string): void {
  rmSync(outdir, { recursive: true, force: true });
  mkdirSync(outdir, { recursive: true });
  // Copy the files, so that updating the package doesn't affect a running host.
  for (const name of ["worker.js", ...VERIFIER_SCRIPTS, ...wasmIn(PACKAGED_WORKER)])
    writeFileSync(join(outdir, name), readFileSync(join(PACKAGED_WORKER, name)));
}

/**
 * Replaces the contents of `outdir` with the Worker, with all verifiers enabled. Returns the names of its
 * WebAssembly modules.
 */
export async function writeWorker(outdir: string): Promise<readonly string[]> {
  const build = async (directory: string) =>
    (await import("./build-worker.ts")).buildHostWorker(INSTALLATION, directory);
  if (PACKAGED) copyPackaged(outdir);
  else await buildOrReuse(INSTALLATION, outdir, build);
  // Each verifier script is just one import and one statement. Append them, so that workerd still loads a
  // single script.
  for (const script of VERIFIER_SCRIPTS) {
    appendFileSync(join(outdir, "worker.js"), readFileSync(join(outdir, script)));
    rmSync(join(outdir, script));
  }
  return wasmIn(outdir);
}
