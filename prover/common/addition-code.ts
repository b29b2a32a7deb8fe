// The formulas of batched affine addition in G1 or G2. A batch's slopes share one field inversion (Montgomery
// 1987, section 10.3.1), so an addition in G1 takes six multiplications. A coordinate in G2 is c0 + c1·u with
// u² = −1. There, the numerator and the denominator of a slope are multiplied by the conjugate of the
// denominator, so that the inversion is in the base field too.
//
// No factor has a weight above 4, even if the subtrahends of a multiplication add to the weight of its result.

import type { Degree } from "./curve-parameters.ts";
import type { VectorField } from "./field.ts";
import { type Address, type Code, plus, scaled } from "./generator.ts";
import { range } from "./limbs.ts";

/** The addresses that the routines use. `inverse` is one vector, and `point` is four. */
export type AdditionLayout = Readonly<
  Record<"inverse" | "point" | "firsts" | "seconds" | "signs" | "slots", number>
>;

/**
 * Returns the byte offsets within a slot. A slot is the scratch memory in which the point additions of one vector,
 * one in each lane, keep their values across the batch inversion. The slope is `rise` / `run`, and `before` is
 * the product of the denominators of all earlier slots.
 *
 * @param V The size of a vector in bytes.
 */
export function slotOf(degree: Degree, V: number) {
  const size = degree * V;
  const [x1, y1, x2, rise, run, before] = [0, size, 2 * size, 3 * size, 4 * size, 5 * size];
  // The batch inversion works in the base field. So the value to invert is `run` (x2 − x1) in G1, and the
  // norm of `run` in G2.
  const denominator = degree === 1 ? run : before + V;
  return { x1, y1, x2, rise, run, before, denominator, bytes: Math.max(before, denominator) + V };
}

/**
 * Returns code generators for arithmetic in Fp (degree 1) or Fp2 (degree 2). The result of `multiply` must
 * not overwrite a factor.
 */
export function coordinatesOf(field: VectorField, degree: Degree) {
  const V = field.vectorBytes;
  const [left, right] = [field.reserve(), field.reserve()];
  const c1 = (coordinate: Address) => plus(coordinate, V);
  const partwise = (operation: VectorField["add"]) => (out: Address, a: Address, b: Address) => {
    for (const part of range(degree)) operation(plus(out, part * V), plus(a, part * V), plus(b, part * V));
  };
  return {
    add: partwise((...addresses) => field.add(...addresses)),
    subtract: partwise((...addresses) => field.subtract(...addresses)),
    multiply(out: Address, a: Address, b: Address, subtrahends: readonly Address[] = []): void {
      if (degree === 1) field.multiply(out, [[a, b]], subtrahends);
      else if (a === b) {
        field.add(left, a, c1(a));
        field.subtract(right, a, c1(a));
        field.multiply(out, [[left, right]], subtrahends);
        field.add(left, a, a);
        field.multiply(c1(out), [[left, c1(a)]], subtrahends.map(c1));
      } else {
        const [a1, b1] = [c1(a), c1(b)];
        field.multiply(
          out,
          [
            [a, b],
            [a1, b1, -1],
          ],
          subtrahends,
        );
        field.multiply(
          c1(out),
          [
            [a, b1],
            [a1, b],
          ],
          subtrahends.map(c1),
        );
      }
    },
  };
}

/** Generates the routines that `Adder` calls for G1 or G2. */
export function defineAdditions(field: VectorField, degree: Degree, layout: AdditionLayout): void {
  const V = field.vectorBytes;
  // The size of the 32-bit addresses in an operand list that one slot handles.
  const listStep = 4 * field.lanes;
  const { inverse, point, firsts, seconds, signs, slots } = layout;
  const { generator } = field;
  const { add, subtract, multiply } = coordinatesOf(field, degree);
  const offsets = slotOf(degree, V);
  const [slope, spare, factor] = [field.reserve(degree), field.reserve(degree), field.reserve()];
  const [x, y] = [point, point + degree * V];
  generator.define("multiply", (out, a, b) => field.multiply(out, [[a, b]]));
  const define = (name: string, body: (...parameters: Address[]) => void) =>
    generator.define(`${name} ${degree}`, body);
  const partsOf = (slot: Address) => {
    const at = (name: keyof typeof offsets) => plus(slot, offsets[name]);
    const [x1, y1, x2, rise, run] = [at("x1"), at("y1"), at("x2"), at("rise"), at("run")];
    return { x1, y1, x2, rise, run, before: at("before"), denominator: at("denominator") };
  };

  // Returns the address of the slot (scratch memory) for the pairs at this byte offset in `firsts` and
  // `seconds`.
  const slotAt = (offset: Code) =>
    generator.keepAddress(plus(slots, scaled(offset, offsets.bytes / listStep)));

  // Copies each pair of points into scratch memory, and computes the slope's numerator (`rise` = ±y2 − y1)
  // and denominator (`run` = x2 − x1). The loop does little besides loading, so the processor overlaps its
  // cache misses.
  generator.define(`chord ${degree}`, (listBytes) =>
    generator.loop(0, listBytes, listStep, (offset) => {
      const { x1, y1, x2, rise, run } = partsOf(slotAt(offset));
      field.gather(x1, plus(firsts, offset), 2 * degree);
      field.gather(x2, plus(seconds, offset), 2 * degree);
      for (const part of range(degree)) {
        const [y2, sign] = [plus(rise, part * V), plus(signs, scaled(offset, 2))];
        field.subtractFromSigned(y2, y2, sign, plus(y1, part * V));
      }
      subtract(run, x2, x1);
    }),
  );
  // Writes the numerator 3·x1² and then the denominator 2·y1 of the tangent's slope to `out`, for a point
  // doubling.
  define("tangent", (slot, out) => {
    const { x1, y1 } = partsOf(slot);
    multiply(spare, x1, x1);
    add(out, spare, spare);
    add(out, out, spare);
    add(plus(out, degree * V), y1, y1);
  });
  // One forward step of the batch inversion. A slot is the scratch memory of one vector's additions. This multiplies
  // the running product `before` by the slot's denominators, and stores the result as `before` of the next
  // slot.
  const accumulate = define("accumulate", (slot) => {
    const { run, before, denominator } = partsOf(slot);
    const run1 = plus(run, V);
    if (degree === 2)
      field.multiply(denominator, [
        [run, run],
        [run1, run1],
      ]);
    field.multiply(plus(before, offsets.bytes), [[before, denominator]]);
  });
  generator.define(`accumulateAll ${degree}`, (listBytes) =>
    generator.loop(0, listBytes, listStep, (offset) => accumulate(slotAt(offset))),
  );
  // One backward step of the batch inversion. It completes the additions whose scratch memory is `slot`,
  // and writes the sums to the addresses listed at `outs`. On entry, `inverse` is the inverse of the product
  // of all denominators up to and including this slot's. On return it excludes this slot's, so the slots must
  // be finished from last to first.
  const finish = define("finish", (slot, outs) => {
    const { x1, y1, x2, rise, run, before, denominator } = partsOf(slot);
    field.multiply(factor, [[inverse, before]]);
    field.multiply(inverse, [[inverse, denominator]]);
    if (degree === 1) field.multiply(slope, [[rise, factor]]);
    else {
      const [rise1, run1] = [plus(rise, V), plus(run, V)];
      field.multiply(spare, [
        [rise, run],
        [rise1, run1],
      ]);
      field.multiply(spare + V, [
        [rise1, run],
        [rise, run1, -1],
      ]);
      for (const part of [0, V]) field.multiply(slope + part, [[spare + part, factor]]);
    }
    multiply(x, slope, slope, [x1, x2]);
    subtract(spare, x1, x);
    multiply(y, slope, spare, [y1]);
    field.scatter(point, outs, 2 * degree);
  });
  generator.define(`finishAll ${degree}`, (listBytes) =>
    generator.loop(0, listBytes, listStep, (done) => {
      const offset = generator.keepAddress(plus(plus(listBytes, -listStep), scaled(done, -1)));
      finish(slotAt(offset), plus(firsts, offset));
    }),
  );
}
