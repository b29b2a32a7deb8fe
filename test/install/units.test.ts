/** Tests the text of the systemd units. `server.system.test.ts` runs the installer's units. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { systemdUnit } from "../../cli/hosts/systemd-unit.ts";
import { troikaCommand } from "../../cli/install/systemd.ts";
import { POOL_UNIT } from "../../scripts/make-pool-unit.ts";

const shipped = (path: string) => readFileSync(new URL(`../../deploy/${path}`, import.meta.url), "utf8");

test("the pool's shipped unit matches what `npm run docs` generates", () => {
  expect(shipped("troika-pool.service")).toBe(POOL_UNIT);
});

test.each([
  ["host", systemdUnit("coordinator-1")],
  ["pool", shipped("troika-pool.service")],
  ["backup", shipped("backup/troika-backup.service")],
])("systemd never stops restarting the %s", (_, unit) => {
  expect(unit.split("[Service]")[0]).toMatch(/^StartLimitIntervalSec=0$/m);
});

// This checks only the units. We haven't run them on a kernel with SELinux.
test.each([
  ["an installed service", `ExecStart=${troikaCommand({ node: "/usr/local/lib/troika/bin/node" }, "pool")}`],
  ["a manual host", systemdUnit("coordinator-1")],
  ["a manual pool", shipped("troika-pool.service")],
  ["a manual backup", shipped("backup/troika-backup.service")],
])("%s starts through a system program, which SELinux labels as an executable", (_, unit) => {
  expect(unit).toMatch(/^ExecStart=(\/usr\/bin\/env|\/bin\/sh) /m);
});

test("a Node path that env would mistake for a variable is run directly", () => {
  expect(troikaCommand({ node: "/opt/a=b/node" })).toMatch(/^\/opt\/a=b\/node /);
});
