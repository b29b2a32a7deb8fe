/** Lists the releases, oldest first, and reads the data that `record.ts` saved for them in this directory. */
import { existsSync, readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import { RULES_VERSION } from "../../src/state-machine/rules.ts";
import type { Document } from "../router/compatibility.ts";
import releases from "./releases.json" with { type: "json" };
import type { Surface } from "./surface.ts";

export const RELEASES: readonly { readonly commit: string; readonly rules: number }[] = releases;
export const COMMITS = RELEASES.map(({ commit }) => commit);
export const RELEASED_RULES = Math.max(...RELEASES.map(({ rules }) => rules));

/**
 * The latest release with an older state machine version than the current code. An upgrade from it must be
 * finalized.
 */
export const BEFORE_FINALIZING = RELEASES.findLast(({ rules }) => rules < RULES_VERSION)?.commit ?? "";

/**
 * Release 0.7.0, the last release before stored tokens, backup reports and the ability to re-register a
 * retired circuit.
 */
export const BEFORE_STORED_TOKENS = "62c52322";

export const surfaceFile = (commit: string): URL => new URL(`${commit}/surface.json`, import.meta.url);
export const documentFile = (commit: string): URL => new URL(`${commit}/openapi.json.br`, import.meta.url);

/**
 * The releases with recorded public names and an OpenAPI document. The first one also covers everything that
 * earlier releases offered.
 */
export const LISTED = COMMITS.filter((commit) => existsSync(surfaceFile(commit)));

export function recordedSurface(commit: string): Surface {
  return JSON.parse(readFileSync(surfaceFile(commit), "utf8"));
}

export function documentOf(commit: string): Document {
  return JSON.parse(brotliDecompressSync(readFileSync(documentFile(commit))).toString());
}
