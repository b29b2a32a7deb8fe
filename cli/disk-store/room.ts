/** Keeps uploads from taking the space that the Raft log needs on the same disk. */
import { statfsSync } from "node:fs";
import { StoreFull } from "../../src/files/store.ts";
import { megabytes } from "../terminal/progress.ts";

/** Caps the reserve at this fraction of the disk, for the sake of small disks. */
const RESERVE_SHARE_MAX = 0.1;
/**
 * The reserve multiplier for uploads other than results. Results get more space because tasks must finish
 * before their inputs can be deleted.
 */
const INPUT_RESERVES = 1.5;

export class Room {
  readonly #folder: string;
  readonly #reserve_bytes: number;
  /** The size of the objects that are being written. */
  #writing_bytes = 0;

  constructor(folder: string, reserve_bytes: number) {
    this.#folder = folder;
    this.#reserve_bytes = reserve_bytes;
  }

  /** Throws {@link StoreFull} if writing `bytes` more bytes would cut into the reserve. */
  require(bytes: number, for_results: boolean): void {
    const { bavail, blocks, bsize } = statfsSync(this.#folder);
    const reserve = Math.min(this.#reserve_bytes, RESERVE_SHARE_MAX * blocks * bsize);
    const kept = for_results ? reserve : INPUT_RESERVES * reserve;
    const free = Math.max(0, bavail * bsize - this.#writing_bytes);
    if (free - bytes >= kept) return;
    throw new StoreFull(
      `the file store's disk is too full for another ${megabytes(bytes)} (${megabytes(free)} is free, and ${megabytes(kept)} is reserved for the database)`,
    );
  }

  /** Reserves space and runs `write`, taking other in-flight writes into account. */
  async use(bytes: number, for_results: boolean, write: () => Promise<void>): Promise<void> {
    this.require(bytes, for_results);
    this.#writing_bytes += bytes;
    try {
      await write();
    } finally {
      this.#writing_bytes -= bytes;
    }
  }
}
