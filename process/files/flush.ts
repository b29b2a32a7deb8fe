import { open } from "node:fs/promises";

/** Resolves when the file's content, or the folder's list of entries, would survive a power failure. */
export async function flush(path: string): Promise<void> {
  const file = await open(path);
  await file.sync().finally(() => file.close());
}
