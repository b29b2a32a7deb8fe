/** Remembers which hash each uploaded source is known to have, so that many tasks can share a large file cheaply. */
import { type FileSource, localVersions } from "./node-files.ts";

const LOCAL_FILES_MAX = 1_000;

export class CheckedHashes {
  readonly #ofSources = new WeakMap<FileSource, string>();
  readonly #ofLocalFiles = new Map<string, string>();

  get(source: FileSource): string | undefined {
    return this.#ofSources.get(source) ?? this.#ofLocalFiles.get(localVersions.get(source) ?? "");
  }

  set(source: FileSource, sha256: string): void {
    const version = localVersions.get(source);
    if (this.#ofLocalFiles.size >= LOCAL_FILES_MAX) this.#ofLocalFiles.clear();
    if (version === undefined) this.#ofSources.set(source, sha256);
    else this.#ofLocalFiles.set(version, sha256);
  }
}
