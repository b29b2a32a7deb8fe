/** The Worker as files for workerd. The package contains them; a clone builds them from its sources. */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { INSTALLATION, PACKAGED } from "../../process/installation.ts";

const PACKAGED_WORKER = join(INSTALLATION, "dist", "worker");

/** The module that a Worker imports to verify Noir's proofs. */
export const NOIR_MODULE = PACKAGED ? join(PACKAGED_WORKER, "noir.js") : join(INSTALLATION, "src", "noir.ts");

function copyPackaged(outdir: string): readonly string[] {
  rmSync(outdir, { recursive: true, force: true });
  mkdirSync(outdir, { recursive: true });
  const wasm = readdirSync(PACKAGED_WORKER).filter((name) => name.endsWith(".wasm"));
  // A copy keeps its version when the package is updated under a running host.
  for (const name of ["worker.js", "noir.js", ...wasm])
    writeFileSync(join(outdir, name), readFileSync(join(PACKAGED_WORKER, name)));
  return wasm;
}

/** Replaces what is in `outdir` with `worker.js`, in which Noir is on, and its WebAssembly modules, whose names it returns. */
export async function writeWorker(outdir: string): Promise<readonly string[]> {
  const wasm = PACKAGED
    ? copyPackaged(outdir)
    : await (await import("../hosts/build-worker.ts")).buildHostWorker(INSTALLATION, outdir);
  // The switch is one import and one statement. It is appended, so that workerd still gets a single script.
  appendFileSync(join(outdir, "worker.js"), readFileSync(join(outdir, "noir.js")));
  rmSync(join(outdir, "noir.js"));
  return wasm;
}
