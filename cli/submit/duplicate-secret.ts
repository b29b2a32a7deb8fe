/** Keeps the secret by which the cluster recognizes the inputs that a rerun of `submit --each` seals again. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdtempDisposable, readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";

const SECRET = /^[0-9a-f]{64}$/;
const KEY_FILE = "key";

/**
 * Creates the secret, unless a concurrent run does so first. Replacing that run's secret would orphan its tasks,
 * so the secret has its own directory. A rename never replaces a non-empty directory.
 */
async function createSecret(home: string): Promise<void> {
  await using own = await mkdtempDisposable(`${home}.`);
  try {
    await writeFile(join(own.path, KEY_FILE), randomBytes(32).toString("hex"), { mode: 0o600, flush: true });
    await flush(own.path);
    await rename(own.path, home);
  } catch (error) {
    if (!existsSync(home)) throw error;
  }
}

/** Reads the secret in `directory`, or creates one that survives a power failure. */
export async function duplicateSecretIn(directory: string): Promise<string> {
  const home = join(directory, "duplicate-secret");
  if (!existsSync(home)) await createSecret(home);
  const secret = await readFile(join(home, KEY_FILE), "utf8").catch((error: NodeJS.ErrnoException) =>
    error.code === "ENOENT" || error.code === "ENOTDIR" ? "" : Promise.reject(error),
  );
  if (!SECRET.test(secret))
    throw new Problem(
      `${home} is damaged, so the tasks of earlier runs can't be found. Delete it and rerun the command. Inputs without a saved result may then be proved twice.`,
    );
  await flush(directory);
  return secret;
}
