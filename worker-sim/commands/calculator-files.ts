/** Inspects the files of a `witness` command to find its calculator's fingerprint and witness size. */
import { createHash } from "node:crypto";
import { type FileHandle, open, stat } from "node:fs/promises";
import { isAbsolute } from "node:path";
import { CALCULATOR_DIGITS } from "../../src/api/constants.ts";
import { hashOf } from "../artifacts/fetch-file.ts";

/** Caches file hashes by path. It needs no size limit, because all paths come from the provers file. */
const hashes = new Map<string, { readonly version: string; readonly hash: Promise<string> }>();

/**
 * Returns a file's SHA-256, or an empty string if `path` isn't a file. The hash is cached until the file
 * changes.
 */
async function cachedHashOf(path: string): Promise<string> {
  const file = await stat(path, { bigint: true }).catch(() => undefined);
  if (!file?.isFile()) return "";
  const version = [file.ino, file.size, file.mtimeNs, file.ctimeNs].join();
  const known = hashes.get(path);
  if (known?.version === version) return known.hash;
  // A program can be executable but not readable, so fall back to its metadata if we can't hash it.
  const hash = hashOf(path).then(
    (sha256) => sha256.digest("hex"),
    () => version,
  );
  hashes.set(path, { version, hash });
  return hash;
}

/**
 * Returns a fingerprint that identifies a witness calculator across machines. It covers the command's
 * arguments and the contents of the files that they refer to. Hashing only circom's `.dat` file wouldn't be
 * enough, because a small change to the circuit, such as a different comparison, can leave that file
 * unchanged.
 */
export async function fingerprintOf(command: readonly string[]): Promise<string> {
  const parts = await Promise.all(
    command.map((word) => (isAbsolute(word) ? Promise.all([word, `${word}.dat`].map(cachedHashOf)) : word)),
  );
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, CALCULATOR_DIGITS);
}

/**
 * An entry of the `.dat` file's hash map has three words: the hash of an input's name, its first signal, and
 * its size.
 */
const MAP_ENTRY_WORDS = 3;
const MAP_ENTRIES_MIN = 256;
const SIGNALS_MAX = 2n ** 32n;

/**
 * Infers the witness size from a circom `.dat` file, which consists of 64-bit words and stores no section
 * lengths.
 *
 * The file starts with a hash map whose size is a power of two. Next is the list that we count: the signal
 * index of each witness value, ascending from 0. It is followed by the constants, whose first word is too
 * large to be a signal index.
 */
async function witnessSizeIn(file: FileHandle): Promise<number | undefined> {
  const words = Math.floor((await file.stat()).size / 8);
  const wordAt = async (index: number) =>
    (await file.read(Buffer.alloc(8), 0, 8, 8 * index)).buffer.readBigUInt64LE();
  for (let start = MAP_ENTRY_WORDS * MAP_ENTRIES_MIN; start + 1 < words; start *= 2) {
    // The list starts with 0 and then a nonzero word. No map entry looks like that, because an entry with a
    // zero hash is empty.
    if ((await wordAt(start)) !== 0n || (await wordAt(start + 1)) === 0n) continue;
    let [count, last] = [0, -1n];
    for await (const chunk of file.createReadStream({ start: 8 * start, autoClose: false })) {
      for (let at = 0; at + 8 <= chunk.length; at += 8, count++) {
        const signal: bigint = chunk.readBigUInt64LE(at);
        if (signal <= last || signal >= SIGNALS_MAX) return count;
        last = signal;
      }
    }
    return count;
  }
  return undefined;
}

/**
 * Returns the witness size of a calculator built with `circom --c`, or undefined if the command doesn't refer
 * to one.
 */
export async function witnessSizeOf(command: readonly string[]): Promise<number | undefined> {
  for (const program of command.filter(isAbsolute)) {
    const file = await open(`${program}.dat`).catch(() => undefined);
    const size = file && (await witnessSizeIn(file).finally(() => file.close()));
    if (size !== undefined) return size;
  }
  return undefined;
}
