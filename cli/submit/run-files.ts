/** The uploads of `submit --each`: the files of `--file`, which all tasks share, and the one that `--as-file` gives to each. */
import { Problem } from "../../process/problem.ts";
import { type Client, ClientError, type StoredFile, type UploadOptions } from "../../src/client/index.ts";
import type { SealedFile } from "../../src/client/sealed.ts";
import type { NamedPaths } from "../connection/transfers.ts";
import { noteUpload } from "../connection/uploads.ts";
import { megabytes, reportingTo } from "../terminal/progress.ts";
import { type OwnFile, versionOf } from "./folder.ts";
import { sealFiles } from "./sealing.ts";

interface RunFilesParts {
  readonly client: Client;
  readonly paths: NamedPaths;
  /** SHA-256 of each shared file, by its name. */
  readonly hashes: Readonly<Record<string, string>>;
  readonly seals: boolean;
  readonly signal: AbortSignal;
  persist<Result>(call: () => Promise<Result>): Promise<Result>;
  report(state: string): void;
}

/** One input's file is gone or has changed. The other inputs go on. */
export class FileChanged extends Problem {}

export class RunFiles {
  readonly #parts: RunFilesParts;
  /** The first task sends the bytes of the shared files, and the others wait for it. */
  #first: Promise<unknown> | undefined;
  /** The shared files are encrypted once, for all tasks of the run. */
  #sealed: Promise<Readonly<Record<string, SealedFile>>> | undefined;

  constructor(parts: RunFilesParts) {
    this.#parts = parts;
  }

  async close(): Promise<void> {
    for (const file of Object.values((await this.#sealed?.catch(() => undefined)) ?? {})) await file.close();
  }

  /** Takes a hold on each shared file for one task. Once the cluster has the bytes, that costs one request for each file. */
  holdShared(): Promise<Record<string, StoredFile>> {
    const held = this.#first?.then(() => this.#uploadShared()) ?? this.#uploadShared();
    this.#first ??= held;
    return held;
  }

  async #uploadShared(): Promise<Record<string, StoredFile>> {
    const { paths, hashes, seals, report } = this.#parts;
    if (seals) this.#sealed ??= sealFiles(paths);
    const sealed = await this.#sealed;
    const files: Record<string, StoredFile> = {};
    for (const [name, path] of Object.entries(paths))
      files[name] = await this.#upload({ path, sha256: hashes[name] ?? "" }, sealed?.[name], (progress) => {
        const { phase, done, total } = progress;
        if (done < total) report(`${path}, ${phase}, ${megabytes(done)} of ${megabytes(total)}`);
      });
    return files;
  }

  /** @param onBytes is told how many of the file's bytes the cluster has */
  async holdOwn(file: OwnFile, onBytes: (bytes: number) => void): Promise<StoredFile> {
    const { path, bytes, version } = file;
    const { own: sealed } = this.#parts.seals ? await unlessChanged(sealFiles({ own: path })) : {};
    const uploading = this.#upload(file, sealed, ({ phase, done, total }) => {
      if (phase === "uploading" && total > 0) onBytes((bytes * done) / total);
    });
    return unlessChanged(uploading).finally(() => sealed?.close());

    /** The result would be saved under the hash of other bytes. */
    function unlessChanged<Result>(work: Promise<Result>): Promise<Result> {
      return work.finally(async () => {
        if ((await versionOf(path).catch(() => undefined)) !== version)
          throw new FileChanged("the file was changed or deleted during the run");
      });
    }
  }

  async #upload(
    { path, sha256 }: Pick<OwnFile, "path" | "sha256">,
    sealed: SealedFile | undefined,
    onProgress: UploadOptions["onProgress"],
  ): Promise<StoredFile> {
    const { client, signal, persist, report } = this.#parts;
    const { onTrouble } = reportingTo((state) => report(`${path}, ${state}`));
    const options = { signal, onProgress, onTrouble, idempotency_key: crypto.randomUUID() };
    const file = await persist<StoredFile>(() =>
      (sealed?.upload(client, options) ?? client.files.upload(path, { ...options, sha256 })).catch(
        (error) => {
          // The same key would get the same refusal, also when there is room again.
          if (error instanceof ClientError && error.code === "file-limit")
            options.idempotency_key = crypto.randomUUID();
          throw error;
        },
      ),
    );
    noteUpload(file.file_id);
    return file;
  }
}
