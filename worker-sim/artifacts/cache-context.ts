import type { CacheDirectory } from "./cache-directory.ts";
import type { DiskClaims } from "./disk-claims.ts";
import type { DownloadRules } from "./hosts.ts";
import type { Store } from "./stored.ts";
import type { Workspaces } from "./workspaces.ts";

/** How often a blocked download checks whether it can continue. */
export const POLL_MS = 300;

/** The state and settings that the parts of an open cache share. */
export interface CacheContext {
  readonly directory: CacheDirectory;
  readonly claims: DiskClaims;
  readonly workspaces: Workspaces;
  /** The limit on the total size of all circuit files. */
  readonly maxBytes: number;
  readonly rules: DownloadRules;
  readonly store: Store | undefined;
  /** Aborted when the cache closes. */
  readonly signal: AbortSignal;
}
