/**
 * Writes the Worker's files for workerd. The npm package ships them prebuilt, whereas a clone builds them
 * from source.
 */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { INSTALLATION, PACKAGED } from "../../process/installation.ts";
import { buildOrReuse } from "./build-cache.ts";
import { SWITCHES } from "./switches.ts";

const PACKAGED_WORKER = join(INSTALLATION, "dist", "worker");

/** The modules that a Worker imports to have every verifier. */
export const SWITCH_MODULES = SWITCHES.map((name) =>
  PACKAGED ? join(PACKAGED_WORKER, `${name}.js`) : join(INSTALLATION, "src", `${name}.ts`),
);
const SWITCH_SCRIPTS = SWITCHES.map((name) => `${name}.js`);

const wasmIn = (folder: string): readonly string[] =>
  readdirSync(folder).filter((name) => name.endsWith(".wasm"));

function copyPackaged(outdir: string): void {
  rmSync(outdir, { recursive: true, force: true });
  mkdirSync(outdir, { recursive: true });
  // Copy the files, so that updating the package doesn't affect a running host.
  for (const name of ["worker.js", ...SWITCH_SCRIPTS, ...wasmIn(PACKAGED_WORKER)])
    writeFileSync(join(outdir, name), readFileSync(join(PACKAGED_WORKER, name)));
}

/**
 * Replaces the contents of `outdir` with the Worker, with all verifiers enabled. Returns the names of its
 * WebAssembly modules.
 */
export async function writeWorker(outdir: string): Promise<readonly string[]> {
  const build = async (folder: string) =>
    (await import("./build-worker.ts")).buildHostWorker(INSTALLATION, folder);
  if (PACKAGED) copyPackaged(outdir);
  else await buildOrReuse(INSTALLATION, outdir, build);
  // Each verifier script is just one import and one statement. Append them, so that workerd still loads a
  // single script.
  for (const script of SWITCH_SCRIPTS) {
    appendFileSync(join(outdir, "worker.js"), readFileSync(join(outdir, script)));
    rmSync(join(outdir, script));
  }
  return wasmIn(outdir);
}
