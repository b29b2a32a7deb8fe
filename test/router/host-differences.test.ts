/** Tests the warnings about hosts whose settings differ. */
import { expect, test } from "vitest";
import type { Reported } from "../../src/router/cluster-client/cluster-client.ts";
import { settingWarnings } from "../../src/router/health/host-differences.ts";

function warningsFor(...hosts: readonly Readonly<Record<string, string>>[]): readonly string[] {
  const reports = hosts.map((settings, nth) => ({
    node_id: `coordinator-${nth + 1}`,
    seen: { ok: true, value: { settings } },
  }));
  return settingWarnings(reports as Reported[]);
}

test("a host that doesn't report UNSOUND_VERSIONS counts as having the default", () => {
  expect(warningsFor({ UNSOUND_VERSIONS: "warn" }, {})).toEqual([]);
  expect(warningsFor({ UNSOUND_VERSIONS: "reject" }, {})).toEqual([
    "UNSOUND_VERSIONS differs between the hosts (reject on coordinator-1, warn on coordinator-2): upgrade coordinator-2, whose release ignores this setting",
  ]);
});
