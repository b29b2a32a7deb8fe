/** Tests how an isolate's memory is divided. The `worst-cases` trial tests the estimates themselves. */
import { expect, test } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { memoryBound } from "../../src/config/memory.ts";

const MB = 1_000_000;
const APART = { LOCATION_HINTS: "weur,eeur,wnam" };
const HOST = { HOST_REPLICA: "coordinator-1", PEER_SECRET: "a".repeat(64) };
const boundOf = (variables: Record<string, string>) => memoryBound(parseConfiguration(variables));

test("everything in an isolate fits in 128 MB", () => {
  for (const variables of [{}, APART, { REPLICAS: "1" }])
    expect(boundOf(variables).total).toBeLessThanOrEqual(128 * MB);
});

test("only replicas that may share Cloudflare's isolate give up capacity", () => {
  expect(boundOf({}).records).toBeGreaterThanOrEqual(14 * MB);
  expect([boundOf(HOST).records, boundOf(APART).records]).toEqual([21 * MB, 63 * MB]);
  expect(boundOf({ MEMORY_MB: "64" }).records).toBeGreaterThan(3 * MB);
});

test("an import may use more than any cluster with the same settings accepts, even a host", () => {
  expect(boundOf({}).importedRecords).toBe(28 * MB);
});
