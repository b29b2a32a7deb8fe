/** Reads `.dev.vars` and `.env` files as wrangler does. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js";
import { parse as parseEnv } from "dotenv";
import { Problem } from "../../process/problem.ts";

/**
 * Reads a text file, honoring its byte order mark and tolerating invalid bytes, so that we accept every file
 * that wrangler does.
 */
export function readText(path: string): string {
  return legacyHookDecode(readFileSync(path));
}

/** Uses wrangler's parser. Node's own differs from it, and would lose some of the tokens that wrangler finds. */
export function readVariables(path: string): NodeJS.Dict<string> | undefined {
  if (!existsSync(path) || statSync(path).isDirectory()) return undefined;
  const text = readText(path);
  if (text.includes("\0") && basename(path).startsWith(".dev.vars"))
    throw new Problem(`${path} can't be read as text. Save it as UTF-8.`);
  // Wrangler would find no setting in JSON, so the cluster would run without its tokens.
  if (text.trimStart().startsWith("{") && basename(path).startsWith(".dev.vars"))
    throw new Problem(`${path} contains JSON. Write its settings as NAME=VALUE lines instead.`);
  return parseEnv(text);
}

/** Returns the path of an environment's local settings, which may not exist. */
export function devVarsFile(directory: string, environment: string | undefined): string {
  const own = join(directory, `.dev.vars.${environment}`);
  return environment && existsSync(own) ? own : join(directory, ".dev.vars");
}

export function readDotenv(directory: string): NodeJS.Dict<string> {
  return { ...readVariables(join(directory, ".env")), ...readVariables(join(directory, ".env.local")) };
}
