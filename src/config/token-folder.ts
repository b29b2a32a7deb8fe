/** On a host, `serve` keeps the tokens in a file. Variables change only with a restart, which a revoked token cannot wait for. */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";

export const TOKENS_FILE = "tokens.json";
const FRESH_MS = 500;

/** A `disk` service of workerd. */
export interface Folder {
  fetch(url: string): Promise<Response>;
}

/** The tokens that are valid now; undefined if there are none. Rejects if the file cannot be read. */
export type CurrentTokens<Token> = () => Promise<readonly Token[] | undefined>;

export function tokensIn<Token>(folder: object): CurrentTokens<Token> {
  let known: { readonly at: number; readonly tokens: readonly Token[] } | undefined;
  return async () => {
    const at = Date.now();
    // The clock can also be set back.
    if (known === undefined || Math.abs(at - known.at) > FRESH_MS) {
      const response = await (folder as Folder).fetch(`http://folder/${TOKENS_FILE}`);
      if (!response.ok)
        throw new Error(`could not read this host's ${TOKENS_FILE} (status ${response.status})`);
      known = { at, tokens: (await response.json()) as readonly Token[] };
    }
    return known.tokens.length === 0 ? undefined : known.tokens;
  };
}

/** Two lists with the same entries have the same digest, in whichever order the entries and their fields are written. */
export function digestOfTokens(tokens: readonly object[] = []): string {
  const entries = tokens.map((token) => JSON.stringify(token, Object.keys(token).sort()));
  return bytesToHex(sha256(utf8ToBytes(entries.sort().join("\n"))));
}
