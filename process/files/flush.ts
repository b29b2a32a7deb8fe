import { fstatSync } from "node:fs";
import { open } from "node:fs/promises";

/** Network shares and some other file systems cannot sync a folder. Nothing more can be done for its entries there. */
function requireUnsupportedFolder(error: unknown, descriptor: number): void {
  const { code = "" } = error as NodeJS.ErrnoException;
  if (!["EINVAL", "ENOTSUP", "ENOSYS", "EBADF"].includes(code) || !fstatSync(descriptor).isDirectory())
    throw error;
}

/** Resolves when the file's content, or the folder's list of entries, would survive a power failure. */
export async function flush(path: string): Promise<void> {
  const file = await open(path);
  await file
    .sync()
    .catch((error: unknown) => requireUnsupportedFolder(error, file.fd))
    .finally(() => file.close());
}
