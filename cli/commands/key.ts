/** `key`: generates a key pair for sealed tasks. */
import { existsSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeWriteError } from "../../process/system-error.ts";
import { newIdentity } from "../../src/client/age.ts";
import { readIdentityFile } from "../../worker-sim/sealed/identity-file.ts";
import { print, printJson } from "../terminal/output.ts";

async function key(file: string, { json }: { readonly json: boolean }): Promise<void> {
  const created = !existsSync(file);
  if (created) {
    const { identity, recipient } = await newIdentity();
    const content = `# created: ${new Date().toISOString()}\n# public key: ${recipient}\n${identity}\n`;
    await writeFile(file, content, { flag: "wx", mode: 0o600, flush: true }).catch(
      async (error: NodeJS.ErrnoException) => {
        // Delete the partial file, or the next run would mistake it for an existing key.
        if (error.syscall !== "open") await rm(file, { force: true });
        throw new Problem(sentence(describeWriteError(error, file)));
      },
    );
  }
  const recipients = [...(await readIdentityFile("The key file", file)).keys()];
  if (json) return printJson({ file, created, recipients });
  // Print only the recipients to stdout, so that scripts can capture them.
  if (created)
    console.error(`Saved a new secret key to ${file}. Keep it out of Git. Its recipient (public key) is:`);
  for (const recipient of recipients) print(recipient);
}

export function keyCommand(command: Command): void {
  command
    .argument(
      "[file]",
      "where to save the key; if the file exists, print its recipients instead",
      "troika.key",
    )
    .option("--json", "print JSON")
    .action(key);
}
