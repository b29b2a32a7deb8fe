import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";

export interface WorkerBundle {
  readonly code: string;
  /** The WebAssembly modules that the code imports, keyed by import path without the leading "./". */
  readonly wasm: Readonly<Record<string, Uint8Array>>;
}

export async function readBundle(directory: string): Promise<WorkerBundle> {
  const wasm: Record<string, Uint8Array> = {};
  for (const name of await readdir(directory)) {
    if (name.endsWith(".wasm")) wasm[name] = new Uint8Array(await readFile(join(directory, name)));
  }
  return { code: await readFile(join(directory, "worker.js"), "utf8"), wasm };
}
