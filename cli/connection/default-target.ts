/** On an installed server, root's commands need no address and no token. */

import { stateRootOf } from "../system/directories.ts";
import { credentialVariables, readCredentials, trustAuthority } from "../tokens/credentials.ts";
import { localClusters } from "./running.ts";

/** Sets the variables for the credentials in `folder`, unless anything suggests that another cluster is meant. */
export function defaultToServer(
  folder: string,
  { url, state, replicas }: Readonly<Record<string, unknown>>,
): void {
  const { TROIKA_URL, TROIKA_TOKEN, TROIKA_TOKEN_FILE } = process.env;
  if (url || state || replicas || TROIKA_URL || TROIKA_TOKEN || TROIKA_TOKEN_FILE) return;
  if (localClusters(stateRootOf({ state: undefined })).length > 0) return;
  Object.assign(process.env, credentialVariables(folder));
  trustAuthority(readCredentials(folder));
}
