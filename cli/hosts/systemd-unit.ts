import { PACKAGED } from "../../process/installation.ts";
import { hostUnit, MANUAL_PATH } from "../system/units.ts";

const INSTALLED = PACKAGED ? "/opt/troika/node_modules/troika" : "/opt/troika";

/** The service of one host, for a project or a clone in /opt/troika and the host's directory in /var/lib/troika. */
export function systemdUnit(replica: string): string {
  const command = `/usr/bin/env node --no-warnings ${INSTALLED}/cli/troika.js serve /var/lib/troika`;
  return hostUnit(replica, { user: "troika", command, settings: [MANUAL_PATH] });
}
