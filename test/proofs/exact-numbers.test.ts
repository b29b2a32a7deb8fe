/** Reading and writing JSON changes no value, and changes the text only as `JSON.stringify` always did. */
import { expect, test } from "vitest";
import { parseExactJson } from "../../src/api/json-file.ts";
import { ExactNumber, writeExactJson } from "../../src/proofs/exact-numbers.ts";
import { failureMessage } from "../../worker-sim/pool/jobs/failure-message.ts";
import { exactValueOf, jsonTexts } from "../support/json-texts.ts";
import fc from "../support/properties.ts";

test("any JSON text keeps its values, also with repeated names", () => {
  fc.assert(
    fc.property(jsonTexts.value, (text) => {
      expect(exactValueOf(writeExactJson(parseExactJson(text)))).toEqual(exactValueOf(text));
    }),
    { numRuns: 1_000 },
  );
});

test.each(["1.10", "1e3", "0.0", "5e-324", "1e21", "1234567890123456800", "0.30000000000000004"])(
  "%s stays a number of JavaScript",
  (text) => expect(parseExactJson(text)).toBe(Number(text)),
);

test.each(["9007199254740993", "1000000000000000000000", "0.10000000000000001", "1e-400", "1e400", "-0.0"])(
  "%s is kept as it was written",
  (text) => expect(parseExactJson(`[${text}]`)).toStrictEqual([new ExactNumber(text)]),
);

test("a million escapes and 200,000 levels overflow no stack", () => {
  expect(parseExactJson(`["${'\\"'.repeat(1_000_000)}",1e400]`)[1].text).toBe("1e400");
  let value = parseExactJson(`${"[".repeat(200_000)}1e400${"]".repeat(200_000)}`);
  while (Array.isArray(value)) [value] = value;
  expect(value.text).toBe("1e400");
});

test("an ExactNumber can be nothing but a number", () => {
  for (const text of ["", "01", '1,"a":2', "0x10", "NaN"])
    expect(() => new ExactNumber(text)).toThrow(SyntaxError);
});

test("a failure message hides the digits that only the exact input has", () => {
  const text = '{"key":18446744073709551615}';
  expect(failureMessage("invalid value 18446744073709551615", JSON.parse(text), text)).toBe(
    "invalid value [input]",
  );
});
