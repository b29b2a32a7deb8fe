/** Reads and writes local files, which needs Node. */
import { type FileSource, localVersions, type NodeModules, nodeModule, type OpenFile } from "./node-files.ts";

export function requireNodeModule<Name extends keyof NodeModules>(name: Name): NodeModules[Name] {
  const module = nodeModule(name);
  if (module) return module;
  throw new Error("file paths require Node. In other runtimes, upload a Blob and download with files.read");
}

export async function sourceOf(file: Pick<OpenFile, "stat" | "read">, path: string): Promise<FileSource> {
  const stat = await file.stat();
  if (!stat.isFile()) throw new Error(`${path} is not a regular file`);
  const read = async (start: number, end: number, spare?: ArrayBuffer): Promise<ArrayBuffer> => {
    const length = Math.min(end, stat.size) - start;
    const bytes = new Uint8Array(spare?.byteLength === length ? spare : new ArrayBuffer(length));
    for (let done = 0; done < bytes.length;) {
      const { bytesRead } = await file.read(bytes, done, bytes.length - done, start + done);
      if (bytesRead === 0)
        throw new Error(`${path} shrank while it was being read. Try again once nothing is writing to it`);
      done += bytesRead;
    }
    return bytes.buffer;
  };
  const source: FileSource = {
    size: stat.size,
    slice: (start, end) => ({ arrayBuffer: (spare) => read(start, end, spare) }),
  };
  localVersions.set(source, [stat.dev, stat.ino, stat.size, stat.ctimeMs].join());
  return source;
}

/**
 * Writes all of `bytes` at `position`. Appending would be unsafe, because a concurrent download may be
 * writing the same bytes to this file.
 */
export async function writeAt(file: OpenFile, bytes: Uint8Array, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;)
    done += (await file.write(bytes, done, bytes.length - done, position + done)).bytesWritten;
}
