// Adapts the three functions of circom's runtime that access slots.

import { Reader } from "../common/wasm-binary.ts";
import { type CircomFunction, LIBRARY } from "./circom-module.ts";
import { ANY, decodeFunction, match, recognize } from "./decode.ts";
import { add32, bytesOf, type Code, call, int32, local, OP, store, TYPE, widen } from "./instructions.ts";
import { variable } from "./linear.ts";
import { LIMBS_OFFSET } from "./representation.ts";
import { callRoutine, type Target } from "./routines.ts";
import { cellOfSlot } from "./translate.ts";

const NO_LOCALS = 0;
export const INPUT_COPIER_TYPE: Code = [TYPE.function, 2, TYPE.i32, TYPE.i32, 0];

/** Generates a replacement for circom's `copy(signal, input)`, where the input is in circom's format. */
export function inputCopierBody(target: Target): Buffer {
  const cell = cellOfSlot(target.layout, variable(local(0)));
  return bytesOf(
    NO_LOCALS,
    store(cell, 0, callRoutine(target, "fromCircom")(widen(local(1)), 0, cell)),
    OP.end,
  );
}

/** Recognizes both versions of the function that converts a value for `log()`. */
function isLogConverter(body: Buffer, library: number): boolean {
  const [value, shared] = [local(0), [OP.const32, ANY]];
  const [copy, normalize] = [call(library + LIBRARY.copy), call(library + LIBRARY.toLongNormal)];
  const copyLimbs = call(library + LIBRARY.copyLimbs);
  return [
    [copy(shared, value), normalize(shared)],
    [normalize(value), copyLimbs(add32(value, int32(LIMBS_OFFSET)), shared)],
  ].some((version) => match(new Reader(body), NO_LOCALS, version, OP.end));
}

/**
 * Returns the new body of a function that belongs to neither the library nor the circuit.
 *
 * @param inputCopier The index of the function from `inputCopierBody`.
 * @throws {Unrecognized} If the function passes slots to the library in an unexpected way.
 */
export function adaptRuntime(
  { body, exportName }: CircomFunction,
  { library }: Target,
  inputCopier: number,
): Buffer {
  const { locals, instructions } = decodeFunction(body);
  const callees = instructions.map(({ opcode, immediate }) =>
    opcode === OP.call ? immediate - library : -1,
  );
  const slotCalls = callees.filter((position) => position >= LIBRARY.copy && position < LIBRARY.length);
  const callsExactly = (...positions: number[]) => slotCalls.join() === positions.join();

  if (exportName === "setInputSignal") {
    // circom checks whether an input fits in 32 bits, and if so stores it as a short integer instead of
    // calling `copy`. We make that check always fail, so that every input goes through our copier.
    recognize(callsExactly(LIBRARY.toInt, LIBRARY.areEqual, LIBRARY.copy), exportName);
    const patched = instructions.map(({ code }, i) => {
      if (callees[i] === LIBRARY.areEqual) return [OP.drop, OP.drop, int32(0)];
      return callees[i] === LIBRARY.copy ? call(inputCopier)() : code;
    });
    return bytesOf(locals, patched);
  }
  // Stub out `getWitness`, because read-witness.ts reads the witness directly from memory.
  if (exportName === "getWitness") return bytesOf(NO_LOCALS, OP.unreachable, OP.end);
  // Make this function a no-op, because the pool discards the output of `log()`.
  if (isLogConverter(body, library)) return bytesOf(NO_LOCALS, OP.end);
  recognize(callsExactly(), "runtime function");
  return body;
}
