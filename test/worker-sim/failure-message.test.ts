/** Checks that input values printed by a prover are redacted from failure messages. */
import { expect, test } from "vitest";
import { failureMessage } from "../../worker-sim/pool/jobs/failure-message.ts";
import { createTail } from "../../worker-sim/subprocess/output.ts";

const LONG = Array.from({ length: 2_000 }, (_, nth) => nth.toString(16)).join("");

test.each([
  ["longer than the end of stderr", LONG, `bad ${LONG}: no`, "[input]: no"],
  ["quoted in part", LONG, `near '${LONG.slice(90, 120)}...'`, "near '[input]...'"],
  ["escaped as JSON", 'pass"word\n', String.raw`{"key":"pass\"word\n"}`, '{"key":"[input]"}'],
  ["a number", 12345678, "12345678 is not 12345678", "[input] is not [input]"],
])("redacts a secret that is %s", (_, key, printed, shown) => {
  const tail = createTail(undefined);
  tail.take(printed);
  expect(failureMessage(tail.text(), { inner: [{ key }], short: "no" })).toBe(shown);
});
