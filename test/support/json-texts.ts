/**
 * Generates JSON as other languages write it, and provides a lossless parser that shares no code with
 * Troika's.
 */
import fc from "./properties.ts";

const number = fc.oneof(
  fc.stringMatching(/^-?(0|[1-9]\d{0,25})(\.\d{1,20})?([eE][+-]?\d{1,3})?$/),
  fc.bigInt(-(2n ** 255n), 2n ** 256n).map(String),
  fc.bigInt(2n ** 53n - 4n, 2n ** 53n + 4n).map(String),
  fc.double({ noNaN: true, noDefaultInfinity: true }).map(String),
  fc.constantFrom("-0", "-0.0", "0.0", "1.10", "1E+2", "1e-400", "1e400", "1000000000000000000000"),
);
const string = fc
  .oneof(fc.string({ unit: "binary" }), fc.stringMatching(/^["\\,:0-9eE.-]{0,20}$/))
  .map((text) => JSON.stringify(text));
/**
 * Generates object keys. They contain no escape sequences, because Node 24 can mix up keys that do
 * (https://github.com/nodejs/node/issues/63785).
 */
const name = fc.oneof(fc.stringMatching(/^[a-z0-9][ae.0-9,:-]{0,5}$/), fc.constant("__proto__"));

export const jsonTexts = fc.letrec<{ value: string; object: string }>((tie) => ({
  value: fc.oneof(
    { depthSize: "small", maxDepth: 6 },
    { arbitrary: number, weight: 3 },
    string,
    fc.constantFrom("true", "false", "null"),
    fc.array(tie("value"), { maxLength: 4 }).map((items) => `[${items.join(", ")}]`),
    tie("object"),
  ),
  object: fc
    .array(fc.tuple(name, tie("value")), { maxLength: 4 })
    .map((fields) => `{${fields.map(([key, value]) => `"${key}": ${value}`).join(",\n")}}`),
}));

/**
 * Parses JSON losslessly. Each number becomes `{sign, digits, exponent}` without trailing zeros, so that
 * different notations of a value compare equal.
 */
export function exactValueOf(text: string): unknown {
  return JSON.parse(text, (_, value: unknown, context?: { readonly source?: string }) => {
    if (typeof value !== "number") return value;
    const [, sign, whole, fraction = "", power = "0"] =
      /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(context?.source ?? "") ?? [];
    let digits = BigInt(`${whole}${fraction}`);
    let exponent = digits === 0n ? 0 : Number(power) - fraction.length;
    for (; digits !== 0n && digits % 10n === 0n; digits /= 10n) exponent++;
    return { sign, digits, exponent };
  });
}
