// The IFMA kernel for point additions. It shares the memory, the operand lists and the slots of the WebAssembly
// kernel, which also inverts for it.

import type { CurveName } from "../../files/binary-files.ts";
import type { Kernel } from "../adder.ts";
import { type AdditionLayout, defineAdditions, slotOf } from "../addition-code.ts";
import { CURVES } from "../curve-parameters.ts";
import { LANES } from "../limbs.ts";
import { compileOnce } from "../shared-code.ts";
import { IfmaField } from "./field.ts";
import { loadProgram } from "./loader.ts";
import { VECTOR_BYTES } from "./x64-generator.ts";

type Layout = AdditionLayout & { readonly ifma: number };

export function compileAdditions(curve: CurveName, shared: Layout) {
  const { Fp, format } = CURVES[curve];
  const field = new IfmaField(Fp.ORDER, format, shared.ifma);
  const slots = VECTOR_BYTES * Math.ceil(shared.slots / VECTOR_BYTES);
  if (slotOf(2, field.vectorBytes).bytes >= 2 * slotOf(2, format.vectorBytes).bytes)
    throw new RangeError("the slots don't fit into those of the WebAssembly");
  const layout = { ...shared, slots, inverse: field.reserve(), point: field.reserve(4) };
  for (const degree of [1, 2] as const) defineAdditions(field, degree, layout);
  const { generator, lanes, vectorBytes } = field;
  generator.define("split lanes", (low, high, vector) => field.split(low, high, vector));
  generator.define("join inverses", (low, high) => field.join(layout.inverse, low, high));
  const places = { lanes, vectorBytes, slots, one: field.constant(format.R), spare: field.reserve(4) };
  return { program: field.compile(), places };
}

/** @param layout The addresses of the WebAssembly kernel. */
export function ifmaKernel(curve: CurveName, memory: Float64Array, layout: Layout, wasm: Kernel): Kernel {
  const { program, places } = compileOnce(`ifma curve ${curve}`, () => compileAdditions(curve, layout));
  const routine = loadProgram(program, memory);
  const [split, join, multiply] = [
    routine("split lanes"),
    routine("join inverses"),
    wasm.routine("multiply"),
  ];
  const vectorAt = (index: number) => layout.point + index * wasm.vectorBytes;
  const [low, high, product] = [vectorAt(0), vectorAt(1), vectorAt(2)];
  return {
    ...places,
    routine,
    zeroLanes(vector) {
      split(low, high, vector);
      return wasm.zeroLanes(low) | (wasm.zeroLanes(high) << LANES);
    },
    invert(vector) {
      split(low, high, vector);
      multiply(product, low, high);
      wasm.invert(product);
      // The inverse of the product, times either half, is the inverse of the other half.
      multiply(low, low, layout.inverse);
      multiply(high, high, layout.inverse);
      join(high, low);
    },
  };
}
