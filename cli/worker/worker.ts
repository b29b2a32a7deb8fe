/** The Worker as files for workerd. The package contains them; a clone builds them from its sources. */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { INSTALLATION, PACKAGED } from "../../process/installation.ts";
import { SWITCHES } from "./switches.ts";

const PACKAGED_WORKER = join(INSTALLATION, "dist", "worker");

/** The modules that a Worker imports to have every verifier. */
export const SWITCH_MODULES = SWITCHES.map((name) =>
  PACKAGED ? join(PACKAGED_WORKER, `${name}.js`) : join(INSTALLATION, "src", `${name}.ts`),
);
const SWITCH_SCRIPTS = SWITCHES.map((name) => `${name}.js`);

function copyPackaged(outdir: string): readonly string[] {
  rmSync(outdir, { recursive: true, force: true });
  mkdirSync(outdir, { recursive: true });
  const wasm = readdirSync(PACKAGED_WORKER).filter((name) => name.endsWith(".wasm"));
  // A copy keeps its version when the package is updated under a running host.
  for (const name of ["worker.js", ...SWITCH_SCRIPTS, ...wasm])
    writeFileSync(join(outdir, name), readFileSync(join(PACKAGED_WORKER, name)));
  return wasm;
}

/** Replaces what is in `outdir` with `worker.js`, in which every verifier is on, and its WebAssembly modules, whose names it returns. */
export async function writeWorker(outdir: string): Promise<readonly string[]> {
  const wasm = PACKAGED
    ? copyPackaged(outdir)
    : await (await import("./build-worker.ts")).buildHostWorker(INSTALLATION, outdir);
  // A switch is one import and one statement. It is appended, so that workerd still gets a single script.
  for (const script of SWITCH_SCRIPTS) {
    appendFileSync(join(outdir, "worker.js"), readFileSync(join(outdir, script)));
    rmSync(join(outdir, script));
  }
  return wasm;
}
