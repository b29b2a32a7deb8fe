/** Keeps the secret by which the cluster recognizes the inputs that a rerun of `submit --each` seals again. */
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { writeAtomically } from "../../process/files/atomic-write.ts";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";
import { ignoreMissing } from "../../process/system-error.ts";

const SECRET = /^[0-9a-f]{64}$/;

/** Reads the secret in `directory`, or creates one that survives a power failure. */
export async function duplicateSecretIn(directory: string): Promise<string> {
  const path = join(directory, "duplicate-secret");
  const saved = await readFile(path, "utf8").catch(ignoreMissing);
  if (saved !== undefined && !SECRET.test(saved))
    throw new Problem(
      `${path} is damaged, so the tasks of earlier runs can't be found. Delete it and rerun the command. Inputs without a saved result may then be proved twice.`,
    );
  const secret = saved ?? randomBytes(32).toString("hex");
  if (saved === undefined) await writeAtomically(new Map([[path, secret]]), 0o600);
  await flush(directory);
  return secret;
}
