/**
 * Forwards the tokens in a host's `variables.json` to its running router, so that changing them doesn't
 * require a restart.
 */
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { TOKENS_FILE } from "../../src/config/token-folder.ts";
import { readVariables } from "../host-settings/settings.ts";
import { readTokens } from "../tokens/secrets-file.ts";

const POLL_MS = 500;

/**
 * Starts polling the file, and returns a function that stops it. We poll because tools often replace a file
 * in ways that break a file watcher.
 * @param folder The directory where we write the tokens for the router to read.
 */
export function watchTokens(file: string, folder: string, say: (line: string) => void): () => void {
  const path = join(folder, TOKENS_FILE);
  let passed: string | undefined;
  let trouble: string | undefined;
  function pass(): void {
    const tokens = readTokens(file, readVariables(file));
    const text = JSON.stringify(tokens);
    if (text === passed) return;
    // Never reload an empty list, which would give every program on this machine access.
    if (passed !== undefined && tokens.length === 0) throw new Problem(`${file} has no tokens.`);
    writeFileSync(`${path}.new`, text, { mode: 0o600 });
    renameSync(`${path}.new`, path);
    if (passed !== undefined) say(`the tokens in ${file} have changed (${tokens.length} loaded)`);
    passed = text;
  }
  mkdirSync(folder, { recursive: true });
  pass();
  const timer = setInterval(() => {
    try {
      pass();
      trouble = undefined;
    } catch (error) {
      const { message } = error as Error;
      if (message !== trouble) say(`keeping the previous tokens: ${message}`);
      trouble = message;
    }
  }, POLL_MS).unref();
  return () => clearInterval(timer);
}
