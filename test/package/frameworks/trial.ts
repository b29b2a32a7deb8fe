/**
 * `npm run trial -- frameworks [PROJECT…]` installs the packed client in new projects, and runs each against a
 * real cluster. It keeps the projects if one of them fails.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import manifest from "../../../package.json" with { type: "json" };
import { INSTALLATION as ROOT } from "../../../process/installation.ts";
import { startCluster } from "../../../testing/index.ts";
import { Project } from "./project.ts";
import { PROJECTS } from "./projects.ts";

const names = process.argv.slice(2);
const unknown = names.find((name) => !Object.hasOwn(PROJECTS, name));
if (unknown !== undefined) {
  console.error(
    `There is no project ${JSON.stringify(unknown)}. Choose from ${Object.keys(PROJECTS).join(", ")}.`,
  );
  process.exit(2);
}
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));

const directory = mkdtempSync(join(tmpdir(), "troika-frameworks-"));
execFileSync(process.execPath, [join(ROOT, "scripts/build-client.ts"), directory]);
const tarball = join(directory, `troika-client-${manifest.version}.tgz`);
const cluster = await startCluster({ pool: true, variables: { REPLICAS: "1" } });
try {
  for (const [name, check] of Object.entries(PROJECTS)) {
    if (names.length > 0 && !names.includes(name)) continue;
    try {
      await check(new Project(join(directory, name), tarball, cluster));
      console.log(`${name} passed`);
    } catch (error) {
      console.error(`${name} failed:`, error);
      process.exitCode = 1;
    }
  }
} finally {
  await cluster.close();
}
if (process.exitCode) console.error(`The projects are in ${directory}.`);
else rmSync(directory, { recursive: true });
