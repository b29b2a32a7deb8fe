/** `token NAME ROLE`: creates a bearer token, prints it once, and stores its hash in the secrets file of the deployment. */

import { createHash, randomBytes } from "node:crypto";
import { existsSync, fchmodSync, fstatSync, readFileSync, writeFileSync } from "node:fs";
import { Argument, type Command } from "commander";
import { Problem } from "../../process/problem.ts";
import { parseJson } from "../../src/api/json-file.ts";
import {
  ConfigurationError,
  parseConfiguration,
  type Role,
  type TokenEntry,
} from "../../src/config/configuration.ts";
import { ROLES } from "../../src/config/variables.ts";
import { printJson } from "./output.ts";

export interface TokenOptions {
  readonly name: string;
  readonly role: Role;
  readonly file: string;
  readonly json: boolean;
}

const TOKEN_BYTES = 32;
const SECRET = "TROIKA_TOKENS";

function secretsIn(file: string): Record<string, unknown> {
  if (!existsSync(file)) return {};
  let value: unknown;
  try {
    value = parseJson(readFileSync(file));
  } catch (error) {
    throw new Problem(`${file} cannot be read: ${error instanceof Error ? error.message : String(error)}.`);
  }
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new Problem(`${file} is not a secrets file: it must have a JSON object like {"${SECRET}": "…"}.`);
  return value as Record<string, unknown>;
}

/** @throws {Problem} if the coordinator could not read the entries */
function entriesOf(file: string, secrets: Record<string, unknown>): readonly TokenEntry[] {
  try {
    return parseConfiguration({ [SECRET]: secrets[SECRET] }).tokens ?? [];
  } catch (error) {
    if (error instanceof ConfigurationError) throw new Problem(`In ${file}: ${error.message}`);
    throw error;
  }
}

/** With `token … > FILE`, only the user of this process may read the file. */
function protectOutput(): void {
  if (fstatSync(process.stdout.fd).isFile()) fchmodSync(process.stdout.fd, 0o600);
}

export function makeToken({ name, role, file, json }: TokenOptions): void {
  const secrets = secretsIn(file);
  const entries = entriesOf(file, secrets);
  if (entries.some((entry) => entry.name === name))
    throw new Problem(`${file} already has a token ${name}: choose another name, or remove its entry first.`);
  const token = randomBytes(TOKEN_BYTES).toString("base64url");
  const sha256 = createHash("sha256").update(token).digest("hex");
  const updated = { ...secrets, [SECRET]: JSON.stringify([...entries, { name, role, sha256 }]) };
  entriesOf(file, updated);
  writeFileSync(file, `${JSON.stringify(updated, undefined, 2)}\n`, { mode: 0o600 });
  protectOutput();
  if (json) {
    printJson({ name, role, token, file });
    return;
  }
  console.log(token);
  console.error(
    `This is the token of ${name} (${role}). Save it now: it is not shown again, and ${file} has only its hash.`,
  );
}

export function tokenCommand(command: Command): void {
  command
    .description("create a token, and store its hash in a secrets file")
    .argument("<name>", "who uses the token")
    .addArgument(new Argument("<role>", "what the token may do").choices(ROLES))
    .requiredOption("--file <file>", "the secrets file")
    .option("--json", "print JSON")
    .action((name: string, role: Role, flags: Omit<TokenOptions, "name" | "role">) =>
      makeToken({ ...flags, name, role }),
    );
}
