import { ARCHIVED, PACKAGED } from "../../process/installation.ts";
import { hostUnit, MANUAL_PATH } from "../system/units.ts";

const INSTALLED = PACKAGED ? "/opt/troika/node_modules/troika" : "/opt/troika";

/**
 * Returns the systemd unit for a host in /var/lib/troika. It runs Troika from the release archive, or from a
 * project or clone in /opt/troika.
 */
export function systemdUnit(replica: string): string {
  const troika = ARCHIVED ? "troika" : `node --no-warnings ${INSTALLED}/cli/troika.js`;
  const command = `/usr/bin/env ${troika} serve /var/lib/troika`;
  return hostUnit(replica, { user: "troika", command, settings: ARCHIVED ? [] : [MANUAL_PATH] });
}
