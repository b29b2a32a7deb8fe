/** Tests the warnings about hosts whose settings differ. */
import { expect, test } from "vitest";
import { titlesOf } from "../../src/api/findings/finding.ts";
import type { Reported } from "../../src/router/cluster-client/cluster-client.ts";
import { settingWarnings } from "../../src/router/health/host-differences.ts";

function warningsFor(...hosts: readonly Readonly<Record<string, string>>[]): readonly string[] {
  const reports = hosts.map((settings, nth) => ({
    node_id: `coordinator-${nth + 1}`,
    seen: { ok: true, value: { settings } },
  }));
  return titlesOf(settingWarnings(reports as Reported[]));
}

test("a setting that differs is reported, but not one that only some releases have", () => {
  expect(warningsFor({ TENANTS: "shared", ADDED: "on" }, { TENANTS: "shared" })).toEqual([]);
  expect(warningsFor({ RETENTION_MS: "1" }, { RETENTION_MS: "2" })).toEqual([
    "RETENTION_MS differs between the hosts (1 on coordinator-1, 2 on coordinator-2): set the same value on all of them",
  ]);
});
