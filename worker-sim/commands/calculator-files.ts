/** What the files of a witness command tell about its calculator. */
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { type FileHandle, open, stat } from "node:fs/promises";
import { isAbsolute } from "node:path";
import { pipeline } from "node:stream/promises";
import { CALCULATOR_DIGITS } from "../../src/api/constants.ts";

/** The provers file bounds this map, because only its commands name the paths. */
const hashes = new Map<string, { readonly version: string; readonly hash: Promise<string> }>();

/** Returns the empty text for a path that is no file. A file is read again only after it has changed. */
async function hashOf(path: string): Promise<string> {
  const file = await stat(path, { bigint: true }).catch(() => undefined);
  if (!file?.isFile()) return "";
  const version = [file.ino, file.size, file.mtimeNs, file.ctimeNs].join();
  const known = hashes.get(path);
  if (known?.version === version) return known.hash;
  const sha256 = createHash("sha256");
  // A program can be executable without being readable.
  const hash = pipeline(createReadStream(path), sha256).then(
    () => sha256.digest("hex"),
    () => version,
  );
  hashes.set(path, { version, hash });
  return hash;
}

/**
 * Identifies a calculator on any machine, by the words of its command and the content of the files that they name. The `.dat` file
 * alone would not do: two versions that differ in one comparison have the same one.
 */
export async function fingerprintOf(command: readonly string[]): Promise<string> {
  const parts = await Promise.all(
    command.map((word) => (isAbsolute(word) ? Promise.all([word, `${word}.dat`].map(hashOf)) : word)),
  );
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, CALCULATOR_DIGITS);
}

/** An entry of the `.dat` file's hash map has three words: the hash of an input's name, its first signal, and its size. */
const MAP_ENTRY_WORDS = 3;
const MAP_ENTRIES_MIN = 256;
const SIGNALS_MAX = 2n ** 32n;

/**
 * A `.dat` file of circom has 64-bit words, and states no counts. The hash map comes first, and has a power of two of entries. Then follows
 * the signal of each witness value, rising from 0. The constants after it begin with a word that is too large for a signal.
 */
async function witnessSizeIn(file: FileHandle): Promise<number | undefined> {
  const words = Math.floor((await file.stat()).size / 8);
  const wordAt = async (index: number) =>
    (await file.read(Buffer.alloc(8), 0, 8, 8 * index)).buffer.readBigUInt64LE();
  for (let start = MAP_ENTRY_WORDS * MAP_ENTRIES_MIN; start + 1 < words; start *= 2) {
    // An entry without a hash is empty, so its second word is 0 too.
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

/** The number of values in the witnesses of a calculator of `circom --c`. Undefined if the command names no such calculator. */
export async function witnessSizeOf(command: readonly string[]): Promise<number | undefined> {
  for (const program of command.filter(isAbsolute)) {
    const file = await open(`${program}.dat`).catch(() => undefined);
    const size = file && (await witnessSizeIn(file).finally(() => file.close()));
    if (size !== undefined) return size;
  }
  return undefined;
}
