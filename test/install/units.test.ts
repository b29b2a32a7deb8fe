/** Tests the systemd units for manual installation. `server.system.test.ts` covers the installer's units. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { systemdUnit } from "../../cli/hosts/systemd-unit.ts";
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
