/** Lists the releases, oldest first, and reads the data that `record.ts` saved for them in this directory. */
import { readFileSync } from "node:fs";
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

/** Only the last release's public names and OpenAPI document are kept. */
export const SURFACE_FILE = new URL("last/surface.json", import.meta.url);
export const DOCUMENT_FILE = new URL("last/openapi.json.br", import.meta.url);

export function releasedSurface(): Surface {
  return JSON.parse(readFileSync(SURFACE_FILE, "utf8"));
}

export function releasedDocument(): Document {
  return JSON.parse(brotliDecompressSync(readFileSync(DOCUMENT_FILE)).toString());
}
