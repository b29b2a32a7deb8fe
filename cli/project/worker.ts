/** The Worker as files for workerd. The package contains them; a clone builds them from its sources. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { INSTALLATION, PACKAGED } from "../../process/installation.ts";

const PACKAGED_WORKER = join(INSTALLATION, "dist", "worker");

/** Replaces what is in `outdir` with `worker.js` and its WebAssembly modules, whose names it returns. */
export async function writeWorker(outdir: string): Promise<readonly string[]> {
  if (!PACKAGED) {
    const { buildHostWorker } = await import("../hosts/build-worker.ts");
    return buildHostWorker(INSTALLATION, outdir);
  }
  rmSync(outdir, { recursive: true, force: true });
  mkdirSync(outdir, { recursive: true });
  const wasm = readdirSync(PACKAGED_WORKER).filter((name) => name.endsWith(".wasm"));
  // A copy keeps its version when the package is updated under a running host.
  for (const name of ["worker.js", ...wasm])
    writeFileSync(join(outdir, name), readFileSync(join(PACKAGED_WORKER, name)));
  return wasm;
}
