/** Lists the releases, oldest first, and reads the data that `record.ts` saved for them in this directory. */
import { existsSync, readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import { RULES_VERSION } from "../../src/state-machine/rules.ts";
import type { Document } from "../router/compatibility.ts";
import releases from "./releases.json" with { type: "json" };
import type { Surface } from "./surface.ts";

export interface Release {
  /** Identifies the release in file names and tests. The first of the two 0.1.0 releases is `0.1.0-early`. */
  readonly version: string;
  readonly commit: string;
  /** The newest state machine version that the release supports. */
  readonly rules: number;
}

export const RELEASES: readonly Release[] = releases;
export const VERSIONS = RELEASES.map(({ version }) => version);
export const LAST_RELEASE = VERSIONS.at(-1) ?? "";
export const RELEASED_RULES = Math.max(...RELEASES.map(({ rules }) => rules));

/**
 * The latest release with an older state machine version than the current code. An upgrade from it must be
 * finalized.
 */
export const BEFORE_FINALIZING = RELEASES.findLast(({ rules }) => rules < RULES_VERSION)?.version ?? "";

/** The last release before stored tokens, backup reports and the ability to re-register a retired circuit. */
export const BEFORE_STORED_TOKENS = "0.7.0";

/** Returns a release's commit, for the trials that need its sources. */
export function commitOf(version: string): string {
  const release = RELEASES.find((one) => one.version === version);
  if (release === undefined) throw new Error(`${version} isn't listed in test/release/releases.json`);
  return release.commit;
}

export const surfaceFile = (version: string): URL => new URL(`${version}/surface.json`, import.meta.url);
export const documentFile = (version: string): URL => new URL(`${version}/openapi.json.br`, import.meta.url);

/**
 * The releases with recorded public names and an OpenAPI document. The first one also covers everything that
 * earlier releases offered.
 */
export const LISTED = VERSIONS.filter((version) => existsSync(surfaceFile(version)));

export function recordedSurface(version: string): Surface {
  return JSON.parse(readFileSync(surfaceFile(version), "utf8"));
}

export function documentOf(version: string): Document {
  return JSON.parse(brotliDecompressSync(readFileSync(documentFile(version))).toString());
}
