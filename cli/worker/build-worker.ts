/** The Worker as files for workerd: `worker.js`, and the modules that it imports. */
import { readdirSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { build, type Format, type Plugin, stop } from "esbuild";
import { dashboardFiles, WASM_FILES } from "../../src/dashboard/build.ts";
import { SWITCHES } from "./switches.ts";

/** This entry is for processes with one replica each. The path is relative to the root of the project. */
export const HOST_WORKER = "src/host-worker.ts";

export function bundling(format: Format) {
  return {
    bundle: true,
    format,
    target: "es2024",
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*"],
    logLevel: "silent" as const,
  };
}

/** The checkout may be read-only, so the dashboard and the WebAssembly of packages are not written there. */
const dashboard: Plugin = {
  name: "dashboard",
  setup(building) {
    building.onResolve({ filter: /\/\.dashboard\/(files\.json|\w+\.wasm)$/ }, ({ path }) => ({
      path,
      namespace: "dashboard",
    }));
    building.onLoad({ filter: /\.wasm$/, namespace: "dashboard" }, async ({ path }) => ({
      contents: await WASM_FILES[basename(path) as keyof typeof WASM_FILES](),
      loader: "copy",
    }));
    building.onLoad({ filter: /./, namespace: "dashboard" }, async () => ({
      contents: JSON.stringify(await dashboardFiles()),
      loader: "json",
    }));
  },
};

/** Replaces what is in `outdir`. Returns the names of the WebAssembly modules. Each of `switches` becomes a script of its own. */
export async function buildWorker(
  entry: string,
  outdir: string,
  switches: readonly string[] = [],
  plugins: readonly Plugin[] = [],
): Promise<readonly string[]> {
  rmSync(outdir, { recursive: true, force: true });
  await build({
    ...bundling("esm"),
    entryPoints: [
      { in: entry, out: "worker" },
      ...switches.map((path) => ({ in: path, out: basename(path, ".ts") })),
    ],
    loader: { ".wasm": "copy" },
    plugins: [dashboard, ...plugins],
    assetNames: "[name]",
    outdir,
  });
  return readdirSync(outdir).filter((name) => name.endsWith(".wasm"));
}

/** @param root directory of the project */
export async function buildHostWorker(root: string, outdir: string): Promise<readonly string[]> {
  try {
    return await buildWorker(
      join(root, HOST_WORKER),
      outdir,
      SWITCHES.map((name) => join(root, "src", `${name}.ts`)),
    );
  } finally {
    // The process of esbuild would stay as long as this one, with 100 MB of memory.
    await stop();
  }
}
