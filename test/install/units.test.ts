/** The units for an installation by hand. `server.system.test.ts` has those of the installer. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { systemdUnit } from "../../cli/hosts/systemd-unit.ts";
import { POOL_UNIT } from "../../scripts/make-pool-unit.ts";

const shipped = (path: string) => readFileSync(new URL(`../../deploy/${path}`, import.meta.url), "utf8");

test("the shipped unit of the pool is what `npm run docs` writes", () => {
  expect(shipped("troika-pool.service")).toBe(POOL_UNIT);
});

test.each([
  ["host", systemdUnit("coordinator-1")],
  ["pool", shipped("troika-pool.service")],
  ["backup", shipped("backup/troika-backup.service")],
])("systemd never gives up the %s", (_, unit) => {
  expect(unit.split("[Service]")[0]).toMatch(/^StartLimitIntervalSec=0$/m);
});
