/** Keeps uploads from taking the space that the Raft log needs on the same disk. */
import { statfsSync } from "node:fs";
import { StoreFull } from "../../src/files/store.ts";
import { megabytes } from "../../src/util/bytes.ts";

/** Caps the reserve at this fraction of the disk, for the sake of small disks. */
const RESERVE_SHARE_MAX = 0.1;
/**
 * Uploads other than results must leave this multiple of the reserve free. That keeps some space for results,
 * because tasks must finish before their inputs can be deleted.
 */
const INPUT_RESERVE_FACTOR = 1.5;

export class SpaceGuard {
  readonly #directory: string;
  readonly #reserveBytes: number;
  /** The size of the objects that are being written. */
  #writingBytes = 0;

  constructor(directory: string, reserveBytes: number) {
    this.#directory = directory;
    this.#reserveBytes = reserveBytes;
  }

  /** Throws {@link StoreFull} if writing `bytes` more bytes would cut into the reserve. */
  require(bytes: number, forResults: boolean): void {
    const { bavail, blocks, bsize } = statfsSync(this.#directory);
    const reserve = Math.min(this.#reserveBytes, RESERVE_SHARE_MAX * blocks * bsize);
    const reserved = forResults ? reserve : INPUT_RESERVE_FACTOR * reserve;
    const free = Math.max(0, bavail * bsize - this.#writingBytes);
    if (free - bytes >= reserved) return;
    throw new StoreFull(
      `the file store's disk is too full for another ${megabytes(bytes)} (${megabytes(free)} is free, and ${megabytes(reserved)} is reserved for the database)`,
    );
  }

  /** Reserves space and runs `write`, taking other in-flight writes into account. */
  async use(bytes: number, forResults: boolean, write: () => Promise<void>): Promise<void> {
    this.require(bytes, forResults);
    this.#writingBytes += bytes;
    try {
      await write();
    } finally {
      this.#writingBytes -= bytes;
    }
  }
}
