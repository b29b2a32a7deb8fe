/**
 * Reads a host's tokens from a file that `troika serve` keeps up to date. A Worker's variables only change on
 * restart, but a revocation must take effect right away.
 */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";

export const TOKENS_FILE = "tokens.json";
const FRESH_MS = 500;

/** A binding to a workerd `disk` service, which serves the files in a directory. */
export interface Directory {
  fetch(url: string): Promise<Response>;
}

/** Returns the current tokens, or undefined if there are none. Rejects if the file can't be read. */
export type CurrentTokens<Token> = () => Promise<readonly Token[] | undefined>;

export function tokensIn<Token>(directory: object): CurrentTokens<Token> {
  let known: { readonly at: number; readonly tokens: readonly Token[] } | undefined;
  return async () => {
    const at = Date.now();
    // Use the absolute difference, in case the clock was set back.
    if (known === undefined || Math.abs(at - known.at) > FRESH_MS) {
      const response = await (directory as Directory).fetch(`http://folder/${TOKENS_FILE}`);
      if (!response.ok)
        throw new Error(`could not read this host's ${TOKENS_FILE} (status ${response.status})`);
      known = { at, tokens: (await response.json()) as readonly Token[] };
    }
    return known.tokens.length === 0 ? undefined : known.tokens;
  };
}

/** Hashes a list of tokens, independently of the order of the entries and their fields. */
export function digestOfTokens(tokens: readonly object[] = []): string {
  const entries = tokens.map((token) => JSON.stringify(token, Object.keys(token).sort()));
  return bytesToHex(sha256(utf8ToBytes(entries.sort().join("\n"))));
}
