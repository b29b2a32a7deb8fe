/** The checks that `troika cluster` adds when it runs on an installed host. */
import { readSettings } from "../host-settings/settings.ts";
import { asOwnerOf } from "../system/ownership.ts";
import type { Paths } from "../system/paths.ts";
import { warn } from "../terminal/output.ts";
import { servingOldHosts } from "./old-cluster.ts";
import { judgeName, type PublicName, probePublicNames } from "./public-check.ts";

export interface HostChecks {
  /** The hosts of a replaced cluster that are still serving. */
  readonly old: readonly string[];
  /** Resolves to undefined if the host's settings couldn't be read. */
  publicNames(foundingId: string | undefined): Promise<readonly PublicName[] | undefined>;
}

export async function checkHost(paths: Paths): Promise<HostChecks> {
  // The cluster's status matters most when this host has lost its disk, so that mustn't fail the command.
  const settings = await asOwnerOf(paths.host, () => readSettings(paths.host)).catch((error: Error) =>
    warn(`the public names weren't checked: ${error.message}`),
  );
  // Dead public names and dead old hosts both cost a timeout, so wait for them in parallel.
  const probing = settings ? probePublicNames(settings) : undefined;
  return {
    old: await servingOldHosts(process.env.TROIKA_TOKEN_FILE, settings || undefined),
    publicNames: async (foundingId) => (await probing)?.map((probed) => judgeName(probed, foundingId)),
  };
}
