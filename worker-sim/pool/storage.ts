/** Opens a pool's on-disk state: the cache of circuit files and the spool of results. */

import { homedir } from "node:os";
import { join, resolve } from "node:path";
import type { ClientOptions } from "../../src/client/index.ts";
import { type ArtifactCache, openArtifactCache } from "../artifacts/cache.ts";
import { type AllowedHosts, allowsLoopback } from "../artifacts/hosts.ts";
import { readProxy } from "../artifacts/proxy.ts";
import type { Store } from "../artifacts/stored.ts";
import type { PoolLog } from "../log.ts";
import { openSpool, type Spool } from "./delivery/spool.ts";

const ARTIFACTS_GB_DEFAULT = 20;

export interface StorageOptions extends Pick<ClientOptions, "token"> {
  readonly urls: readonly string[];
  readonly artifacts_dir?: string | undefined;
  readonly artifacts_gb?: number | undefined;
  readonly spool_dir?: string | undefined;
  readonly hosts?: AllowedHosts;
  readonly store?: Store;
}

export interface Storage {
  readonly cache: ArtifactCache;
  readonly spool: Spool;
}

type Directories = Pick<StorageOptions, "artifacts_dir" | "spool_dir">;

/** Returns the cache directory as an absolute path, because commands run in other working directories. */
function artifactsDirectory({ artifacts_dir }: Directories, env: NodeJS.ProcessEnv): string {
  return resolve(
    artifacts_dir || env.ARTIFACTS_DIR || join(env.XDG_CACHE_HOME || join(home(), ".cache"), "troika"),
  );
}

export function spoolDirectory(options: Directories, env: NodeJS.ProcessEnv): string {
  return resolve(options.spool_dir || env.SPOOL_DIR || join(artifactsDirectory(options, env), "spool"));
}

export async function openStorage(
  options: StorageOptions,
  env: NodeJS.ProcessEnv,
  log: PoolLog,
): Promise<Storage> {
  const { urls, token, artifacts_gb = ARTIFACTS_GB_DEFAULT, hosts = {} } = options;
  const directory = artifactsDirectory(options, env);
  const cache = await openArtifactCache({
    directory,
    bytes_max: artifacts_gb * 1e9,
    store: options.store,
    rules: {
      hosts,
      loopback: allowsLoopback(urls, token),
      proxy: readProxy(env),
    },
  });
  return {
    cache,
    spool: openSpool(spoolDirectory(options, env), urls, log),
  };
}

/**
 * Returns the home directory, or `/` for a user without one, as Docker does. We don't fail here, because many
 * pools never write to disk. Those that do will fail later, with advice to set `ARTIFACTS_DIR`.
 */
function home(): string {
  try {
    return homedir();
  } catch {
    return "/";
  }
}
