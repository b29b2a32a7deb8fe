/** `npm run docs`: writes deploy/troika-pool.service, the systemd unit for manual installations. */
import { writeFile } from "node:fs/promises";
import { MANUAL_PATH, poolUnit } from "../cli/system/units.ts";

export const POOL_UNIT = `# A pool that lets running proofs finish when you stop it. See docs/reference/pool.md for its settings. It requires:
#
# - A user named troika: sudo useradd --system troika
# - The release archive, or the npm package troika-pool or troika in /opt/troika. If both are present, the npm package runs.
# - Settings in /etc/troika/pool.env, as in the example next to this file. If the cluster has its own CA, point
#   NODE_EXTRA_CA_CERTS to a copy of ca.pem.
# - A copy of the token that the service user can read. Reinstall it whenever you rotate the token:
#   sudo install -D -o troika -m 600 token /etc/troika/token
${poolUnit({
  user: "troika",
  // Use `troika-pool` if the standalone package is installed, and otherwise `troika pool` from the full
  // package.
  command: "/bin/sh -c 'command -v troika-pool >/dev/null && exec troika-pool; exec troika pool'",
  settings: [MANUAL_PATH, "EnvironmentFile=/etc/troika/pool.env"],
})}`;

if (import.meta.main) await writeFile(new URL("../deploy/troika-pool.service", import.meta.url), POOL_UNIT);
