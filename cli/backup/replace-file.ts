import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";

/**
 * Unlike `writeWhole`, this never writes in place, because generations may have links to the file. It also keeps no owner, which some shares cannot set.
 * @param writer tells apart those that can write the file at the same time
 */
export async function replaceFile(folder: string, name: string, text: string, writer: string): Promise<void> {
  const partial = join(folder, `.${name}.${writer}.partial`);
  await rm(partial, { force: true });
  try {
    await writeFile(partial, text, { flag: "wx", mode: 0o600, flush: true });
    await rename(partial, join(folder, name));
  } finally {
    await rm(partial, { force: true });
  }
}
