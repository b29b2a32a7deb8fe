/** The file with the secret keys that open sealed tasks or results. */
import { readFile } from "node:fs/promises";
import { UsageProblem } from "../../process/problem.ts";
import { type Identities, parseIdentities } from "../../src/client/age.ts";

/**
 * @param setting the variable or flag that has the path
 * @throws {UsageProblem}
 */
export async function readIdentityFile(setting: string, path: string): Promise<Identities> {
  // The message below would put the key into a log.
  if (/AGE-SECRET-KEY-|AGE-PLUGIN-[A-Z0-9-]+-1\w{20}|PRIVATE KEY-----/i.test(path))
    throw new UsageProblem(`${setting} must be the path of a file, and not the key itself.`);
  try {
    return await parseIdentities(await readFile(path), (text) =>
      console.warn(`troika: warning: ${path} ${text}.`),
    );
  } catch (error) {
    const reason = error instanceof SyntaxError ? error.message : `cannot be read (${Object(error).code})`;
    throw new UsageProblem(`${setting} is "${path}", but this file ${reason}.`);
  }
}
