/**
 * Forwards the tokens in a host's `variables.json` to its running router, so that changing them doesn't
 * require a restart.
 */
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { TOKENS_FILE } from "../../src/config/token-directory.ts";
import { readVariables } from "../host-settings/settings.ts";
import { readTokens } from "../tokens/secrets-file.ts";

const POLL_MS = 500;

/**
 * Starts polling the file, and returns a function that stops it. We poll because tools often replace a file
 * in ways that break a file watcher.
 * @param directory The directory where we write the tokens for the router to read.
 */
export function watchTokens(file: string, directory: string, say: (line: string) => void): () => void {
  const path = join(directory, TOKENS_FILE);
  let published: string | undefined;
  let lastError: string | undefined;
  function publish(): void {
    const tokens = readTokens(file, readVariables(file));
    const text = JSON.stringify(tokens);
    if (text === published) return;
    // Never reload an empty list, which would give every program on this machine access.
    if (published !== undefined && tokens.length === 0) throw new Problem(`${file} has no tokens.`);
    writeFileSync(`${path}.new`, text, { mode: 0o600 });
    renameSync(`${path}.new`, path);
    if (published !== undefined) say(`the tokens in ${file} have changed (${tokens.length} loaded)`);
    published = text;
  }
  mkdirSync(directory, { recursive: true });
  publish();
  const timer = setInterval(() => {
    try {
      publish();
      lastError = undefined;
    } catch (error) {
      const { message } = error as Error;
      if (message !== lastError) say(`keeping the previous tokens: ${message}`);
      lastError = message;
    }
  }, POLL_MS).unref();
  return () => clearInterval(timer);
}
