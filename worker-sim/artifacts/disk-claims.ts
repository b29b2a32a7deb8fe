import { evictToFit, type SpaceRequest } from "./eviction.ts";
import type { ArtifactProblem } from "./problem.ts";

/**
 * Tracks the disk space that this pool's unfinished writes need, so that no two of them count on the same
 * space.
 */
export class DiskClaims {
  readonly #root: string;
  /** The bytes that have yet to be written to each path, oldest claim first. */
  readonly #unwritten = new Map<string, number>();

  constructor(root: string) {
    this.#root = root;
  }

  get totalBytes(): number {
    return [...this.#unwritten.values()].reduce((total, bytes) => total + bytes, 0);
  }

  claim(path: string, bytes: number): void {
    this.#unwritten.set(path, bytes);
  }

  /**
   * Claims space for a download, and evicts unused files until it fits. Only older claims count against it,
   * so two downloads never wait for each other.
   *
   * @param reserved Additional bytes that must remain free.
   * @returns The problem if the download doesn't fit. The claim remains in either case.
   */
  async claimAndEvict(
    path: string,
    need: Omit<SpaceRequest, "promised">,
    reserved = 0,
  ): Promise<ArtifactProblem | undefined> {
    this.claim(path, need.bytes);
    let promised = reserved;
    for (const [other, bytes] of this.#unwritten) {
      if (other === path) break;
      promised += bytes;
    }
    return evictToFit(this.#root, { ...need, promised });
  }

  release(path: string): void {
    this.#unwritten.delete(path);
  }
}
