import { expect, test } from "vitest";
import { toleranceLine } from "../../cli/commands/cluster.ts";

test("a single-replica cluster is described in the singular", () => {
  const line = toleranceLine({ voters: 1, quorum: 1, failure_tolerance: 0 }, 0);
  expect(line).toBe("1 voter, quorum 1, tolerates no failures");
});
