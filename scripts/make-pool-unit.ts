/** `npm run docs`: writes deploy/troika-pool.service, the systemd unit for manual installations. */
import { writeFile } from "node:fs/promises";
import { MANUAL_PATH, poolUnit } from "../cli/system/units.ts";

export const POOL_UNIT = `# A pool, for the package troika-pool or troika in /opt/troika: see docs/reference/pool.md#under-systemd.
${poolUnit({
  user: "troika",
  // Use `troika-pool` if the standalone package is installed, and otherwise `troika pool` from the full
  // package.
  command: "/bin/sh -c 'command -v troika-pool >/dev/null && exec troika-pool; exec troika pool'",
  settings: [MANUAL_PATH, "EnvironmentFile=/etc/troika/pool.env"],
})}`;

if (import.meta.main) await writeFile(new URL("../deploy/troika-pool.service", import.meta.url), POOL_UNIT);
