// Compares the batched point additions of curve.ts, and the constants of each curve, with noble.

import { describe, expect, test } from "vitest";
import { CURVE_NAMES, CURVES } from "../../../prover/common/curve-parameters.ts";
import { NOBLE } from "../../circuits/trapdoor-key.ts";
import { numbersOf, testAdditions } from "./addition-cases.ts";

describe.each(CURVE_NAMES)("on %s", (curve) => {
  const { G1, G2, fields } = NOBLE[curve];

  test("the constants are noble's", () => {
    const { Fp, Fr, b, bits } = CURVES[curve];
    expect([Fp.ORDER, Fr.ORDER, bits]).toEqual([fields.Fp.ORDER, fields.Fr.ORDER, fields.Fr.BITS + 1]);
    expect(b).toEqual({ 1: numbersOf(G1.Point.CURVE().b), 2: numbersOf(G2.Point.CURVE().b) });
  });

  test("no point has y = 0, because the cofactors are odd", () => {
    expect([G1, G2].map(({ Point }) => Point.CURVE().h % 2n)).toEqual([1n, 1n]);
  });

  testAdditions(curve);
});
