import type { OpenFile } from "./node-files.ts";
import { requireNodeModule } from "./open-file.ts";

/**
 * Syncs an open file to disk. Yarn's Plug'n'Play doesn't implement `file.sync()`. We use `fsync` only there,
 * because Node's permission model forbids it.
 */
export async function flushHandle(file: Pick<OpenFile, "fd" | "sync">): Promise<void> {
  if (!Object(globalThis).process.versions.pnp) return file.sync();
  const error = await new Promise((done) => requireNodeModule("fs").fsync(file.fd, done));
  if (error) throw error;
}
