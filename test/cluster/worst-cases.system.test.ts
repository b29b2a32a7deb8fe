/**
 * Regression tests for the worst-case requests that used to crash all replicas permanently.
 * `npm run trial -- worst-cases` runs the full set.
 */
import { expect, test } from "vitest";
import { runWorstCases } from "./worst-cases.ts";

test("the cluster can still commit and restart after the largest events, operations and errors", async () => {
  const types = ["append-event", "put-operation", "fail-lease"] as const;
  expect((await runWorstCases(types)).map(({ type }) => type)).toEqual(types);
}, 300_000);
