/** Type-checks a directory as a new TypeScript project would. */
import { execFileSync, spawnSync } from "node:child_process";
import { join } from "node:path";
import { INSTALLATION as ROOT } from "../../process/installation.ts";

const TSC = join(ROOT, "node_modules/typescript/bin/tsc");

/** Runs the compiler with the settings that `tsc --init` writes, plus Node's types. */
export function checkAsNewProject(cwd: string): { readonly status: number | null; readonly stdout: string } {
  execFileSync(process.execPath, [TSC, "--init"], { cwd });
  const flags = ["--noEmit", "--types", "node", "--typeRoots", join(ROOT, "node_modules/@types")];
  const { status, stdout } = spawnSync(process.execPath, [TSC, ...flags], { cwd, encoding: "utf8" });
  return { status, stdout };
}
