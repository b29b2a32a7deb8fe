/** Keeps the secret by which the cluster recognizes the inputs that a rerun of `submit --each` seals again. */
import { randomBytes, randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { link, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";

const SECRET = /^[0-9a-f]{64}$/;

/** Creates the secret, unless a concurrent run does so first. Replacing that run's secret would orphan its tasks. */
async function createSecret(path: string): Promise<void> {
  const own = `${path}.${randomUUID()}`;
  try {
    await writeFile(own, randomBytes(32).toString("hex"), { flag: "wx", mode: 0o600, flush: true });
    // A link never replaces a file, but some file systems don't support links.
    await link(own, path).catch(({ code }: NodeJS.ErrnoException) =>
      code === "EEXIST" ? undefined : rename(own, path),
    );
  } finally {
    await rm(own, { force: true });
  }
}

/** Reads the secret in `directory`, or creates one that survives a power failure. */
export async function duplicateSecretIn(directory: string): Promise<string> {
  const path = join(directory, "duplicate-secret");
  if (!existsSync(path)) await createSecret(path);
  const secret = await readFile(path, "utf8");
  if (!SECRET.test(secret))
    throw new Problem(
      `${path} is damaged, so the tasks of earlier runs can't be found. Delete it and rerun the command. Inputs without a saved result may then be proved twice.`,
    );
  await flush(directory);
  return secret;
}
