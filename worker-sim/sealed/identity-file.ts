/** Reads the identity file, which contains the secret keys for decrypting sealed tasks or results. */
import { readFile } from "node:fs/promises";
import { SettingProblem } from "../../process/problem.ts";
import { describeError } from "../../process/system-error.ts";
import { type Identities, parseIdentities } from "../../src/client/age.ts";
import { RECIPIENT } from "../../src/util/recipients.ts";

/**
 * Reads and parses the secret keys at `path`.
 *
 * @param setting The environment variable or flag that supplied the path, for error messages.
 * @throws {SettingProblem}
 */
export async function readIdentityFile(setting: string, path: string): Promise<Identities> {
  // Catch a key that was passed instead of a path, because the error message below would leak it to the log.
  if (/AGE-SECRET-KEY-|AGE-PLUGIN-[A-Z0-9-]+-1\w{20}|PRIVATE KEY-----/i.test(path))
    throw new SettingProblem(setting, "must be the path of a file, not the key itself.");
  try {
    return await parseIdentities(await readFile(path), (text) =>
      console.warn(`troika: warning: ${path} ${text}.`),
    );
  } catch (error) {
    if (RECIPIENT.test(path))
      throw new SettingProblem(
        setting,
        "must be the path of the secret key file, not its recipient (public key).",
      );
    const reason =
      error instanceof SyntaxError ? `that file ${error.message}` : describeError(error, "that path");
    throw new SettingProblem(setting, `is "${path}", but ${reason}.`);
  }
}
