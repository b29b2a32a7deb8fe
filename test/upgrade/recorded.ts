/**
 * Reads and writes the fixtures that `npm run record-release` and record-hosts.ts record from older code. Each
 * directory is named after a release's version, except for `f673a3f`, a commit that was never released.
 */
import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import type { CompletionRequest } from "../../src/api/workers.ts";
import type { BuiltWorker } from "../support/hosts.ts";
import { tokenEntryOf } from "../support/tokens.ts";

export const VARIABLES = {
  CLUSTER_ID: "recorded",
  /** Retain data for ten years, so that the recorded data hasn't expired when a test opens it. */
  RETENTION_MS: String(3_650 * 86_400_000),
  LEASE_MS: "86400000",
};
export const EVENTS = 40;
export const OPERATIONS = 10;
export const DELETED_OPERATION = "deleted-operation";
export const FILE_CONTENT = "a recorded file\n";

/** The tokens of recordings since 0.14.0. A token's secret is the same as its name. */
export const ROOT_TOKEN = "root";
export const STORED_TOKEN = "stored";
export const TOKENS = { TROIKA_TOKENS: JSON.stringify([tokenEntryOf(ROOT_TOKEN, "operator")]) };

/** A lease that was still active when the fixture was recorded, with a proof that completes it. */
export interface HeldLease extends CompletionRequest {
  readonly lease_id: string;
}

const directoryOf = (version: string) => fileURLToPath(new URL(version, import.meta.url));

export async function saveFixture(version: string, file: string, contents: Uint8Array): Promise<void> {
  const path = join(directoryOf(version), `${file}.br`);
  await mkdir(dirname(path), { recursive: true });
  const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
  await writeFile(path, brotliCompressSync(contents, { params }));
}

export async function recorded(version: string, file: string): Promise<Buffer> {
  return brotliDecompressSync(await readFile(join(directoryOf(version), `${file}.br`)));
}

export function isRecorded(version: string, file: string): boolean {
  return existsSync(join(directoryOf(version), `${file}.br`));
}

/** Puts the databases of all replicas where workerd expects them. */
export function unpackStorage(version: string, target: string): Promise<void> {
  return unpack(version, "storage", target);
}

/** Unpacks an older self-hosted Worker, which was recorded without its web pages. */
export async function unpackHostWorker(version: string, target: string): Promise<BuiltWorker> {
  await unpack(version, "host-worker", target);
  return { directory: target, wasm: (await readdir(target)).filter((name) => name.endsWith(".wasm")) };
}

async function unpack(version: string, directory: string, target: string): Promise<void> {
  const source = join(directoryOf(version), directory);
  for (const file of await readdir(source, { recursive: true })) {
    if (!file.endsWith(".br")) continue;
    const path = join(target, file.slice(0, -".br".length));
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, brotliDecompressSync(await readFile(join(source, file))));
  }
}
