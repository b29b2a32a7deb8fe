/** Build steps shared by the npm package and the release archive. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildHostWorker } from "../cli/worker/build-worker.ts";
import { buildDashboard } from "../src/dashboard/build.ts";
import { workerNotices } from "./notices.ts";
import { compile, ROOT } from "./packing.ts";

/**
 * Compiles the Node programs into `dist/package`, and bundles the Worker into `dist/worker`.
 *
 * @param command How to invoke Troika in the commands that the dashboard displays, such as `npx troika`.
 * @param flags Extra compiler flags.
 */
export async function buildPrograms(
  dist: string,
  command: string,
  ...flags: readonly string[]
): Promise<void> {
  // A wrangler.toml without a [build] section needs the dashboard to be built already.
  await buildDashboard();
  rmSync(join(dist, "package"), { recursive: true, force: true });
  compile(join(dist, "package"), ...flags);
  await buildHostWorker(ROOT, join(dist, "worker"));
  const worker = join(dist, "worker/worker.js");
  writeFileSync(worker, readFileSync(worker, "utf8").replaceAll("npm run troika -- ", `${command} `));
  writeFileSync(join(dist, "worker/NOTICES.txt"), workerNotices());
}
