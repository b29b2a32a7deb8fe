/** The files and results of sealed tasks. In Node, they pass through the disk and not through memory. */
import type { StoredFile } from "../api/files.ts";
import { type Bytes, decryptStream, encryptStream, type Identities, newIdentity, streamOf } from "./age.ts";
import type { Client } from "./client.ts";
import {
  pathOrSource,
  requireStorable,
  sha256Of,
  type TransferOptions,
  type UploadOptions,
} from "./files.ts";
import { type FileSource, needsNode, type OpenFile, ofNode, sourceOf, writeAt } from "./node-files.ts";
import { save } from "./saving.ts";

/** A file that is encrypted to a key of its own. Many tasks can share it. */
export interface SealedFile {
  /** Uploads the encrypted file. Call it once for each task, and give the result to `seal`. */
  upload(client: Pick<Client, "files">, options?: UploadOptions): Promise<SealedUpload>;
  /** Frees the room of the encrypted copy. */
  close(): Promise<void>;
}

export interface SealedUpload extends StoredFile {
  /** How the file's path ends for its prover, like `.json`. */
  readonly extension?: string;
  /** The key is behind a function, so that neither a request nor a log gets it by mistake. */
  key(): string;
}

type Copy = { readonly source: FileSource; close(): Promise<void> };

/** Writes from the beginning of the file, and returns the number of bytes. */
export async function writeStream(stream: Bytes, file: OpenFile): Promise<number> {
  const reader = stream.getReader();
  let position = 0;
  for (let next = await reader.read(); !next.done; next = await reader.read()) {
    await writeAt(file, next.value, position);
    position += next.value.length;
  }
  return position;
}

/** Stores the encrypted bytes, because an upload needs their hash first, and encryption never gives the same bytes twice. */
async function copyOf(stream: Bytes): Promise<Copy> {
  const [fs, os] = [ofNode("fs/promises"), ofNode("os")];
  if (fs === undefined || os === undefined)
    return { source: await new Response(stream).blob(), close: async () => undefined };
  const path = `${os.tmpdir()}/troika-${crypto.randomUUID()}.age`;
  const file = await fs.open(path, "wx+", 0o600);
  try {
    // The file is unlinked at once, so that it disappears with the process, however that ends.
    await fs.rm(path);
    await writeStream(stream, file);
    return { source: await sourceOf(file, path), close: () => file.close() };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Encrypts a file for sealed tasks. A text is a path, in Node. The copy needs the size of the file in the folder for temporary files. */
export async function sealFile(
  content_or_path: string | Uint8Array | ArrayBuffer | FileSource,
  options: Pick<TransferOptions, "signal" | "onProgress"> & { readonly extension?: string } = {},
): Promise<SealedFile> {
  const source = pathOrSource(content_or_path);
  if (typeof source === "string") {
    const file = await (ofNode("fs/promises") ?? needsNode()).open(source, "r");
    try {
      const [extension] = /(?<=[^\\/])\.[\w-]{1,16}$/.exec(source) ?? [];
      return await sealFile(await sourceOf(file, source), { ...(extension && { extension }), ...options });
    } finally {
      await file.close();
    }
  }
  requireStorable(source.size);
  const { signal, onProgress, extension } = options;
  const { identity, recipient } = await newIdentity();
  const plain = streamOf(source, (done) => {
    signal?.throwIfAborted();
    onProgress?.({ phase: "encrypting", done, total: source.size });
  });
  const copy = await copyOf(await encryptStream(plain, recipient));
  let sha256: string | undefined;
  return {
    async upload({ files }, uploading = {}) {
      sha256 ??= await sha256Of(copy.source, uploading);
      const stored = await files.upload(copy.source, { ...uploading, sha256 });
      return { ...stored, ...(extension && { extension }), key: () => identity };
    },
    close: copy.close,
  };
}

/** Decrypts a result that was downloaded, in Node. `to` appears only once all of it has been found unchanged. */
export async function openFile(from: string, to: string, identities: Identities): Promise<void> {
  const sealed = await (ofNode("fs/promises") ?? needsNode()).open(from, "r");
  try {
    const plain = await decryptStream(streamOf(await sourceOf(sealed, from)), identities.values());
    await save(to, crypto.randomUUID(), (file) => writeStream(plain, file));
  } finally {
    await sealed.close();
  }
}

/** Saves the result of a sealed external task, in Node. If it cannot be opened, it stays at `path` with `.age` added. */
export async function downloadResult(
  { files }: Pick<Client, "files">,
  file_id: string,
  path: string,
  options: TransferOptions & { readonly identities: Identities },
): Promise<void> {
  const sealed = `${path}.age`;
  await files.download(file_id, sealed, options);
  await openFile(sealed, path, options.identities);
  await (ofNode("fs/promises") ?? needsNode()).rm(sealed);
}

/** Returns the decrypted result as a stream, also outside Node. The stream fails where the result was changed or cut. */
export function readResult(
  { files }: Pick<Client, "files">,
  file_id: string,
  options: TransferOptions & { readonly identities: Identities },
): Promise<Bytes> {
  const chunks = files.read(file_id, options);
  const sealed = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const next = await chunks.next();
      if (next.done) controller.close();
      else controller.enqueue(next.value);
    },
    cancel: (reason) => chunks.throw(reason).then(undefined, () => undefined) as Promise<void>,
  });
  return decryptStream(sealed, options.identities.values());
}
