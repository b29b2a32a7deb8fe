/** Lets root run commands on an installed server without specifying an address or token. */

import { stateRootOf } from "../system/directories.ts";
import { credentialVariables, readCredentials, trustCa } from "../tokens/credentials.ts";
import { localClusters } from "./running.ts";

/**
 * Points the environment variables at the credentials in `directory`, unless the user appears to be targeting
 * a different cluster.
 */
export function defaultToServer(
  directory: string,
  { url, state, replicas }: Readonly<Record<string, unknown>>,
  env = process.env,
): void {
  const { TROIKA_URL, TROIKA_TOKEN, TROIKA_TOKEN_FILE } = env;
  if (url || state || replicas || TROIKA_URL || TROIKA_TOKEN || TROIKA_TOKEN_FILE) return;
  if (localClusters(stateRootOf({ state: undefined })).length > 0) return;
  Object.assign(env, credentialVariables(directory));
  trustCa(readCredentials(directory));
}
