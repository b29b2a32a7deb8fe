import { expect, test } from "vitest";
import { restoredVariables } from "../../cli/install/restore.ts";

test("a restored server keeps proved inputs only if the old one was configured to", () => {
  expect(restoredVariables({}, {}, false)).not.toHaveProperty("INPUT_RETENTION");
  const kept = { INPUT_RETENTION: "until-deleted" };
  expect(restoredVariables(kept, {}, false)).toMatchObject(kept);
});

test("a restored server leaves out the names that the old one ignored, so that they can't stop it", () => {
  const old = { TENANT: "separate", NOTE: "ours", TENANTS: "", LEASE_MS: "9000" };
  expect(restoredVariables(old, {}, false)).toEqual({ LEASE_MS: "9000" });
});
