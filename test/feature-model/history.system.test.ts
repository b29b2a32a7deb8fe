/** Runs one short history of the `features` trial. */
import { expect, test } from "vitest";
import { runHistory } from "./history.ts";

test("a random history agrees with the model of the manual, and leaves nothing in the store", async () => {
  const counts = await runHistory(1, 300);
  // Timing can change a history's course, so expect only events that every history contains many times.
  expect([...counts.keys()]).toEqual(
    expect.arrayContaining(["submit: cached", "deliver a result: ok", "overlap calls"]),
  );
}, 600_000);
