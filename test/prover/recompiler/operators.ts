// A circuit that applies every operator to pairs of inputs.

import { BINARY_OPERATORS, DIVISIONS } from "./programs.ts";

export const PAIRS = 128;

/**
 * The expressions to evaluate for each input pair `x` and `y`. Divisions use `z`, a nonzero version of `y`,
 * because only field division (`/`) accepts a zero divisor.
 */
const EXPRESSIONS = [
  ...BINARY_OPERATORS.map((operator) => `x ${operator} y`),
  ...DIVISIONS.map((operator) => `x ${operator} z`),
  ...["x / y", "-x", "~x", "!x", "x * -5 + 2 ** 200", "table[x % 3]", "table[(x % 3) + 2 ** 64]"],
  // These identities hold only if every operator returns its result in canonical form, so that equal field
  // elements compare as equal.
  ...["(x + y) - y == x", "-(-x) == x", "x * y == -(-x * y)", "x + y == -(-x - y)", "x - y == -(y - x)"],
  "(x << (y & 63)) == -(-(x << (y & 63)))",
  ...["inPlace(x, y)", "leftovers(x, y)", "copies(x, y, i % 19)"],
];

/**
 * Expressions whose two operands may be the same variable. circom converts an operand's representation in
 * place, so aliasing can affect the result.
 */
const ALIASED = [...BINARY_OPERATORS, ...DIVISIONS].flatMap((operator) => [
  `v[0] ${operator} v[0]`,
  // circom 2.2 normally copies the exponent of `x ** x`, which removes the aliasing. It doesn't in the
  // condition of a ternary, so we test that form too.
  `(v[1] ${operator} v[a[0] & 1]) & 1 ? 1 : 0`,
]);

/**
 * The circuit's source. Set its `failure` input to 1 or 2 to trigger a division by zero, or to 3 to fail an
 * assertion.
 */
export const OPERATORS_CIRCUIT = `pragma circom 2.1.0;
  function inPlace(x, y) { var old = x; x = x * x; y = x - y; x = x ** 3; y = y >> 70; x = x; return old + x + y; }
  function pair(x, y) { var r[2]; r[0] = x * x + 1; r[1] = x * y + 2; return r; }
  function leftovers(x, y) { var r[4] = pair(x, y); return r[2] + 3 * r[3]; }
  function copies(x, y, at) {
    var source[19], copy[19], guard = 5;
    for (var j = 0; j < 19; j++) source[j] = j + 1;
    source[18 - at] = 3 ** 150; source[at] = x; copy = source; source[at] = y;
    for (var j = 0; j < 19; j++) guard += guard + copy[j];
    return guard;
  }
  template Main() {
    signal input a[${PAIRS}], b[${PAIRS}], failure;
    signal output out[${PAIRS}][${EXPRESSIONS.length}], aliased[${ALIASED.length}], last;
    var table[3] = [7, -1, 3 ** 150];
    last <-- 1 \\ (failure - 1) + 1 % (failure - 2);
    assert(failure != 3);
    var v[2], nonzero = a[0] + !a[0];
    ${ALIASED.map((expression, j) => `v[0] = nonzero; v[1] = v[0] ** 1; aliased[${j}] <-- ${expression};`).join("\n")}
    for (var i = 0; i < ${PAIRS}; i++) {
      var x = a[i], y = b[i], z = b[i] + !b[i];
      ${EXPRESSIONS.map((expression, j) => `out[i][${j}] <-- ${expression};`).join("\n")}
    }
  }
  component main = Main();`;

export function operatorsInput(a: (i: number) => bigint, b: (i: number) => bigint, failure = 0): object {
  const column = (value: typeof a) => Array.from({ length: PAIRS }, (_, i) => String(value(i)));
  return { a: column(a), b: column(b), failure };
}
