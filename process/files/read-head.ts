import { open } from "node:fs/promises";

/** Reads the first `length` bytes of a file. A shorter file is padded with zeros. */
export async function readHead(path: string, length: number): Promise<Buffer> {
  const file = await open(path);
  // Pass the length explicitly, because it defaults to 0 under Yarn's Plug'n'Play.
  const { buffer } = await file.read(Buffer.alloc(length), 0, length, null).finally(() => file.close());
  return buffer;
}
