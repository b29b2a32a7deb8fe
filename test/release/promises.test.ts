/**
 * Checks backward compatibility: programs written for a release must keep working, and its replicas must be
 * able to follow the current code during a deployment.
 */
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { LAST_RELEASE, LISTED, recordedSurface } from "./releases.ts";
import { breakingChanges, surfaceOf } from "./surface.ts";

const today = await surfaceOf(fileURLToPath(new URL("../..", import.meta.url)));

test("the last release is recorded", () => {
  expect(LISTED).toContain(LAST_RELEASE);
});

test.each(LISTED)(
  "the public API and state machine versions remain compatible with release %s",
  (version) => {
    expect(breakingChanges(recordedSurface(version), today)).toEqual([]);
  },
);

test("the comparison detects a removed name, a changed rule version, and a new command with a released version", () => {
  const released = { rules: 10, since: { "rule old": 10 }, names: { flags: ["--a", "--b"] } };
  const since = { "rule old": 11, "command early": 10, "command fine": 11 };
  expect(breakingChanges(released, { rules: 11, since, names: { flags: ["--a", "--c"] } })).toEqual([
    "flags: --b is gone",
    "rule old must exist from rules 10",
    "command early is new, but claims the released rules 10",
  ]);
});
