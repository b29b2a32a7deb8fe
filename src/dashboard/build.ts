/**
 * Bundles the dashboard's assets into one JSON file, which the Worker imports. Both `wrangler.toml` and
 * test/support/bundle.ts run this before they bundle the Worker.
 */

import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { type BuildOptions, build } from "esbuild";
import manifest from "../../package.json" with { type: "json" };
import { MCL_LOADER, moduleIn } from "../proofs/curves/mcl-loader.ts";
import { withStackPointer } from "../proofs/systems/noir/stack-pointer.ts";
import { SP1_WASM_FILE, withMemoryLimit } from "../proofs/systems/sp1-compressed/verifier-wasm.ts";

const here = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const DIRECTORY = here("../../.dashboard");

/** Builds the assets and returns their contents, keyed by the file name that the browser requests. */
export async function dashboardFiles(): Promise<Readonly<Record<string, string>>> {
  const options = {
    outdir: DIRECTORY,
    bundle: true,
    write: false,
    minify: true,
    format: "esm",
    target: ["chrome140", "firefox135", "safari18.4"],
    jsx: "automatic",
    jsxImportSource: "preact",
    define: { VERSION: JSON.stringify(manifest.version) },
    legalComments: "none",
  } satisfies BuildOptions;
  const builds = await Promise.all([
    build({ ...options, entryPoints: ["main.tsx", "style.css"].map(here), splitting: true }),
    // The verifier is a bundle of its own, because a Web Worker shares no loaded code with the page.
    build({ ...options, entryPoints: [here("verify.ts")] }),
  ]);
  const outputFiles = builds.flatMap((built) => built.outputFiles);
  return Object.fromEntries([
    ["page.html", await readFile(here("page.html"), "utf8")],
    ...outputFiles.map(({ path, text }) => [basename(path), text]),
  ]);
}

/**
 * Extracts mcl's WebAssembly from its JavaScript loader. We do this in the dashboard's build script because
 * it is the only script that existing Wrangler configurations run.
 */
export async function mclWasm(): Promise<Buffer> {
  const loader = await readFile(createRequire(import.meta.url).resolve(MCL_LOADER), "utf8");
  return Buffer.from(moduleIn(loader), "base64");
}

/**
 * Extracts Barretenberg's single-threaded WebAssembly, which the package ships only as a data URL for
 * browsers.
 */
export async function bbWasm(): Promise<Buffer> {
  const entry = createRequire(import.meta.url).resolve("@aztec/bb.js");
  const loader = join(entry, "../../browser/barretenberg_wasm/fetch_code/browser/barretenberg.js");
  const [, base64] = /application\/gzip;base64,([^"']+)/.exec(await readFile(loader, "latin1")) ?? [];
  if (base64 === undefined)
    throw new Error(
      `${loader} has no WebAssembly: install the version of @aztec/bb.js that package.json names`,
    );
  return Buffer.from(withStackPointer(gunzipSync(Buffer.from(base64, "base64"))));
}

export async function sp1Wasm(): Promise<Buffer> {
  return Buffer.from(withMemoryLimit(await readFile(createRequire(import.meta.url).resolve(SP1_WASM_FILE))));
}

/** The WebAssembly modules extracted from packages, keyed by the file name that the Worker imports. */
export const WASM_FILES = { "mcl.wasm": mclWasm, "bb.wasm": bbWasm, "sp1.wasm": sp1Wasm };

export async function buildDashboard(): Promise<Readonly<Record<string, string>>> {
  const files = await dashboardFiles();
  await write("files.json", Buffer.from(JSON.stringify(files)));
  for (const [name, read] of Object.entries(WASM_FILES)) await write(name, await read());
  return files;
}

/**
 * Replaces a file atomically, and only if it has changed, because another process may be building or reading
 * it concurrently.
 */
async function write(name: string, content: Buffer): Promise<void> {
  const file = `${DIRECTORY}/${name}`;
  if ((await readFile(file).catch(() => undefined))?.equals(content)) return;
  await mkdir(DIRECTORY, { recursive: true });
  const scratch = `${file}.${process.pid}`;
  await writeFile(scratch, content);
  await rename(scratch, file);
}

if (import.meta.main) await buildDashboard();
