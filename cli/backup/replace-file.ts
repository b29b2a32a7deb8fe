import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";

/**
 * Replaces a file atomically. Unlike `writeAtomically`, it never writes in place, because generations may
 * have hard links to the file. It also doesn't preserve the owner, which some network shares can't set.
 * @param writer A name that keeps the temporary files of concurrent writers apart.
 */
export async function replaceFile(
  directory: string,
  name: string,
  text: string,
  writer: string,
): Promise<void> {
  const partial = join(directory, `.${name}.${writer}.partial`);
  await rm(partial, { force: true });
  try {
    await writeFile(partial, text, { flag: "wx", mode: 0o600, flush: true });
    await rename(partial, join(directory, name));
  } finally {
    await rm(partial, { force: true });
  }
}
