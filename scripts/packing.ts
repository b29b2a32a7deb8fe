/** Build steps shared by the three npm packages. */
import { execFileSync } from "node:child_process";
import { cpSync, globSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

export const ROOT: string = join(import.meta.dirname, "..");
const TSC = join(ROOT, "node_modules/typescript/bin/tsc");
/** These files are read by path rather than imported, so the compiler doesn't copy them. */
const ASSETS = "src/**/*.wasm";

/** Compiles the Node programs into `directory`, passing `flags` to the compiler. */
export function compile(directory: string, ...flags: readonly string[]): void {
  const project = ["-p", join(ROOT, "tsconfig.package.json"), "--outDir", directory];
  execFileSync(process.execPath, [TSC, ...project, ...flags], { stdio: "inherit" });
  for (const file of globSync(ASSETS, { cwd: ROOT })) cpSync(join(ROOT, file), join(directory, file));
}

/**
 * Builds an npm tarball. `fill` writes the package's files to a temporary directory and returns its manifest.
 * The tarball goes to the directory given on the command line.
 */
export async function pack(
  readme: string,
  fill: (directory: string, scratch: string) => Promise<object>,
): Promise<void> {
  const scratch = mkdtempSync(join(tmpdir(), "troika-pack-"));
  try {
    const directory = join(scratch, "package");
    mkdirSync(directory);
    const manifest = await fill(directory, scratch);
    writeFileSync(join(directory, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
    writeFileSync(join(directory, "README.md"), readme);
    cpSync(join(ROOT, "LICENSE"), join(directory, "LICENSE"));
    const destination = resolve(process.argv[2] ?? ".");
    mkdirSync(destination, { recursive: true });
    execFileSync("npm", ["pack", "--silent", "--pack-destination", destination], {
      cwd: directory,
      stdio: "inherit",
    });
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
