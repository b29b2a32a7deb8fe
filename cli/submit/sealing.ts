/** `submit --seal`: the flags and helpers for encrypting a task's input and files. */

import { type Command, Option } from "commander";
import { commandLine } from "../../process/installation.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { describeError } from "../../process/system-error.ts";
import type { CircuitResponse } from "../../src/api/circuits.ts";
import { type Identities, isRecipient } from "../../src/client/age.ts";
import type { Client, StoredFile } from "../../src/client/index.ts";
import { type SealedFile, type Sealing, sealFile } from "../../src/client/sealed.ts";
import { readIdentityFile } from "../../worker-sim/sealed/identity-file.ts";
import { isSealed } from "../circuits/submission.ts";
import { orProblem } from "../connection/errors.ts";
import { withDependencies } from "../connection/modes.ts";
import { type NamedPaths, transfer } from "../connection/transfers.ts";
import { reportingTo, withProgress } from "../terminal/progress.ts";
import { publicNames } from "./public-names.ts";

/** The flag that {@link withIdentity} adds. */
export interface IdentityFlag {
  readonly identity?: string;
}

/** The flags that {@link withSealFlags} adds. */
export interface SealFlags extends IdentityFlag {
  readonly seal?: string;
  readonly public?: string;
  readonly resultTo?: string;
}

export function withIdentity(command: Command): Command {
  return command.addOption(
    new Option("--identity <file>", "the secret key that decrypts a sealed result (TROIKA_IDENTITY_FILE)"),
  );
}

export const SEAL_FLAGS = ["--seal", "--public", "--result-to", "--identity"];

export function withSealFlags(command: Command): Command {
  withDependencies(
    command,
    { flag: "--public", needs: ["--seal"] },
    { flag: "--result-to", needs: ["--seal"] },
  );
  return withIdentity(
    command
      .option(
        "--seal <recipient>",
        "encrypt the input and files so that only pools with this key can read them",
      )
      .option(
        "--public <names|@file>",
        "with --seal: the public inputs, or the circuit's .circom file, Noir program or definition; by default CIRCUIT.circom, circuits/CIRCUIT.circom or target/CIRCUIT.json, also without a suffix like -v1",
      )
      .option(
        "--result-to <recipient>",
        "with --seal: who can decrypt an external result; by default the --identity key, or else the --seal key",
      ),
  );
}

export async function identitiesOf({ identity }: IdentityFlag): Promise<Identities | undefined> {
  if (identity !== undefined) return readIdentityFile("--identity", identity);
  const path = process.env.TROIKA_IDENTITY_FILE;
  return path ? readIdentityFile("TROIKA_IDENTITY_FILE", path) : undefined;
}

/**
 * Validates the sealing flags before any input is sent. Returns the encryption settings, or undefined if the
 * task isn't sealed.
 */
export async function sealingOf(
  flags: SealFlags & { readonly circuit: string },
  circuit: CircuitResponse,
): Promise<Sealing | undefined> {
  const { seal: recipient, resultTo, circuit: name } = flags;
  // Check for undefined only. An empty value from an unset shell variable must not send the input
  // unencrypted.
  if (recipient === undefined) return undefined;
  for (const [flag, key] of Object.entries({ seal: recipient, "result-to": resultTo ?? recipient }))
    if (!(await isRecipient(key)))
      throw new UsageProblem(
        `--${flag} must be a recipient (a public key that starts with age1). \`${commandLine("key")} FILE\` prints the recipient of a key file. SSH and plugin keys aren't supported.`,
      );
  if (circuit.source === "built-in")
    throw new UsageProblem(
      `--seal is only for registered circuits. ${name} is built in, so the cluster needs to read its input.`,
    );
  // Check that the cluster returned the circuit that we asked for. Its name goes into the sealed envelope, so
  // the cluster must not be able to substitute another.
  if (circuit.name !== name)
    throw new Problem(`The cluster returned a different circuit when asked for ${name}. Nothing was sent.`);
  const [own] = (await identitiesOf(flags))?.keys() ?? [];
  return {
    recipient,
    public: await publicNames(name, circuit, flags.public),
    result_to: resultTo ?? own ?? recipient,
  };
}

/**
 * Describes why an input mustn't be sent: the user has given a sign of sealing, but neither the command nor the input
 * itself seals it. Built-in circuits can't be sealed. An empty TROIKA_SEAL counts, as an empty `--seal` does.
 */
export function unsealedMistake(
  given: object,
  circuit: CircuitResponse,
  flags: SealFlags,
): string | undefined {
  if (flags.seal !== undefined || circuit.source === "built-in" || isSealed(given)) return undefined;
  if (flags.identity !== undefined)
    return "would be sent unencrypted, although --identity is given. Add --seal RECIPIENT, or remove --identity";
  const { TROIKA_SEAL, TROIKA_IDENTITY_FILE } = process.env;
  if (TROIKA_SEAL === "off" || (TROIKA_SEAL === undefined && !TROIKA_IDENTITY_FILE)) return undefined;
  const sign = TROIKA_SEAL === undefined ? "TROIKA_IDENTITY_FILE" : "TROIKA_SEAL";
  return `would be sent unencrypted, although ${sign} is set. Add --seal RECIPIENT, or set TROIKA_SEAL=off`;
}

export async function sealFiles(paths: NamedPaths): Promise<Readonly<Record<string, SealedFile>>> {
  const files: Record<string, SealedFile> = {};
  for (const [name, path] of Object.entries(paths))
    files[name] = await withProgress(path, (report) =>
      sealFile(path, { onProgress: reportingTo(report).onProgress }),
    ).catch((error: Error) => {
      throw new Problem(
        `Couldn't encrypt ${path}: ${describeError(error)}. To put the encrypted copy in a different directory, set TMPDIR.`,
      );
    });
  return files;
}

export async function uploadSealed(client: Client, paths: NamedPaths): Promise<Record<string, StoredFile>> {
  const uploaded: Record<string, StoredFile> = {};
  for (const [name, file] of Object.entries(await sealFiles(paths))) {
    const path = paths[name] ?? name;
    const uploading = transfer(path, (options) => file.upload(client, options)).finally(file.close);
    uploaded[name] = await orProblem(`${path} wasn't uploaded`, uploading);
  }
  return uploaded;
}
