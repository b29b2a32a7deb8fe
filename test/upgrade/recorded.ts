/**
 * Reads and writes the fixtures that `npm run record-release` and record-hosts.ts record from older commits.
 */
import { mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import type { CompletionRequest } from "../../src/api/workers.ts";
import type { BuiltWorker } from "../support/hosts.ts";

export const VARIABLES = {
  CLUSTER_ID: "recorded",
  /** Retain data for ten years, so that the recorded data hasn't expired when a test opens it. */
  RETENTION_MS: String(3_650 * 86_400_000),
  LEASE_MS: "86400000",
};
export const EVENTS = 40;
export const OPERATIONS = 10;

/** A lease that was still active when the fixture was recorded, with a proof that completes it. */
export interface HeldLease extends CompletionRequest {
  readonly lease_id: string;
}

const directoryOf = (commit: string) => fileURLToPath(new URL(commit, import.meta.url));

export async function saveFixture(commit: string, file: string, contents: Uint8Array): Promise<void> {
  const path = join(directoryOf(commit), `${file}.br`);
  await mkdir(dirname(path), { recursive: true });
  const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
  await writeFile(path, brotliCompressSync(contents, { params }));
}

export async function recorded(commit: string, file: string): Promise<Buffer> {
  return brotliDecompressSync(await readFile(join(directoryOf(commit), `${file}.br`)));
}

/** Puts the databases of all replicas where workerd expects them. */
export function unpackStorage(commit: string, target: string): Promise<void> {
  return unpack(commit, "storage", target);
}

/** Unpacks a commit's self-hosted Worker, which was recorded without its web pages. */
export async function unpackHostWorker(commit: string, target: string): Promise<BuiltWorker> {
  await unpack(commit, "host-worker", target);
  return { directory: target, wasm: (await readdir(target)).filter((name) => name.endsWith(".wasm")) };
}

async function unpack(commit: string, directory: string, target: string): Promise<void> {
  const source = join(directoryOf(commit), directory);
  for (const file of await readdir(source, { recursive: true })) {
    if (!file.endsWith(".br")) continue;
    const path = join(target, file.slice(0, -".br".length));
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, brotliDecompressSync(await readFile(join(source, file))));
  }
}
