// The file format for caching a key's derived points (groth16/derivation.ts) on disk. The contents depend
// only on the zkey.
//
// The file starts with the point counts of U, Q and K, as 32-bit integers. Each set's coordinates and indexes
// follow, exactly as they are laid out in memory. The file ends with a SHA-256 of its own name and all
// preceding bytes. The name contains the zkey's hash, so a file that belongs to a different key is treated as
// damaged.

import { createHash } from "node:crypto";
import { type FileHandle, open } from "node:fs/promises";
import { basename } from "node:path";
import { pointDoubles } from "../common/curve-parameters.ts";
import type { Bases } from "../common/msm.ts";
import type { CurveName } from "../files/binary-files.ts";
import type { DerivedBases } from "../groth16/key.ts";

/**
 * The file format's version. Increase it whenever the point layout or the definition of the derived points
 * changes, including the rule that sets `is_shifted`.
 */
export const DERIVED_FORMAT = 1;
/** The file is hashed in chunks of this size, so that the main thread can keep sending heartbeats. */
const PIECE_BYTES = 2 ** 20;
const [HEAD_BYTES, HASH_BYTES, INDEX_BYTES] = [12, 32, 4];
const coordinatesBytes = (curve: CurveName): number => 8 * pointDoubles(curve, 1);

export class DamagedFile extends Error {}

const listOf = ({ U, Q, K }: DerivedBases): readonly Bases[] => (K === undefined ? [U, Q] : [U, Q, K]);
const sizeOf = (curve: CurveName, counts: Uint32Array): number =>
  counts.reduce(
    (sum, count) => sum + count * (coordinatesBytes(curve) + INDEX_BYTES),
    HEAD_BYTES + HASH_BYTES,
  );

function* piecesOf(arrays: readonly ArrayBufferView[]): Generator<Uint8Array> {
  for (const { buffer, byteOffset, byteLength } of arrays) {
    for (let at = 0; at < byteLength; at += PIECE_BYTES)
      yield new Uint8Array(buffer, byteOffset + at, Math.min(PIECE_BYTES, byteLength - at));
  }
}

const arraysOf = (counts: Uint32Array, derived: DerivedBases): ArrayBufferView[] => [
  counts,
  ...listOf(derived).flatMap(({ points, indexes }) => [points, indexes]),
];

/** Returns the size and the content of the file that will be stored at `path`. */
export function encodeDerived(
  path: string,
  derived: DerivedBases,
): { readonly bytes: number; readonly content: Iterable<Uint8Array> } {
  const counts = Uint32Array.from([derived.U, derived.Q, derived.K], (bases) => bases?.indexes.length ?? 0);
  function* content(): Generator<Uint8Array> {
    const hash = createHash("sha256").update(basename(path));
    for (const piece of piecesOf(arraysOf(counts, derived))) {
      hash.update(piece);
      yield piece;
    }
    yield hash.digest();
  }
  return { bytes: sizeOf(derived.U.curve, counts), content: content() };
}

async function fill(file: FileHandle, piece: Uint8Array, position: number): Promise<void> {
  for (let at = 0; at < piece.length;) {
    const { bytesRead } = await file.read(piece, at, piece.length - at, position + at);
    if (bytesRead === 0) throw new DamagedFile("the file is truncated");
    at += bytesRead;
  }
}

const emptyBases = (curve: CurveName, count = 0): Bases => ({
  curve,
  degree: 1,
  points: new Float64Array(new SharedArrayBuffer(count * coordinatesBytes(curve))),
  indexes: new Uint32Array(new SharedArrayBuffer(count * INDEX_BYTES)),
});

/**
 * Reads the points into shared memory. Rejects if the file is missing or unreadable, and with `DamagedFile`
 * if it is corrupt.
 *
 * @param expected.bytes The maximum size of this key's derived points.
 */
export async function readDerived(
  path: string,
  expected: { readonly curve: CurveName; readonly bytes: number; readonly is_shifted: boolean },
  signal?: AbortSignal,
): Promise<DerivedBases> {
  const { curve } = expected;
  const file = await open(path);
  try {
    const counts = new Uint32Array(HEAD_BYTES / 4);
    await fill(file, new Uint8Array(counts.buffer), 0);
    const size = sizeOf(curve, counts);
    if (size !== (await file.stat()).size || size > HEAD_BYTES + expected.bytes + HASH_BYTES)
      throw new DamagedFile("the file has the wrong size");
    const K = expected.is_shifted ? { K: emptyBases(curve, counts[2]) } : {};
    const derived = { U: emptyBases(curve, counts[0]), Q: emptyBases(curve, counts[1]), ...K };
    const hash = createHash("sha256").update(basename(path));
    let position = 0;
    for (const piece of piecesOf(arraysOf(counts, derived))) {
      signal?.throwIfAborted();
      await fill(file, piece, position);
      hash.update(piece);
      position += piece.length;
    }
    const stored = Buffer.alloc(HASH_BYTES);
    await fill(file, stored, position);
    if (!stored.equals(hash.digest())) throw new DamagedFile("the file has the wrong hash");
    return derived;
  } finally {
    await file.close();
  }
}
