// Converts points between the format of mcl-calls.ts and snarkjs's JSON.

import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import type { CurveName } from "../files/binary-files.ts";
import { CURVES } from "./curve-parameters.ts";
import { bytesOf, range } from "./limbs.ts";
import { isInfinity } from "./mcl-calls.ts";

/** Converts a finite point, given by its decimal coordinates x and y. Any further coordinate is ignored. */
export function pointOf(curve: CurveName, json: readonly (string | readonly string[])[]): Uint32Array {
  const { words } = CURVES[curve].format;
  const numbers = json.slice(0, 2).flat();
  const point = new Uint32Array(numbers.length * words);
  for (const [n, number] of numbers.entries())
    bytesOf(point, n * words, words).set(numberToBytesLE(BigInt(number), 4 * words));
  return point;
}

function decimalsOf(point: Uint32Array, count: number): string[] {
  const words = point.length / count;
  return range(count).map((n) => String(bytesToNumberLE(bytesOf(point, n * words, words))));
}

export function jsonOfG1(point: Uint32Array): readonly string[] {
  return isInfinity(point) ? ["0", "1", "0"] : [...decimalsOf(point, 2), "1"];
}

export function jsonOfG2(point: Uint32Array): readonly (readonly string[])[] {
  if (isInfinity(point)) return jsonOfG1(point).map((coordinate) => [coordinate, "0"]);
  const numbers = decimalsOf(point, 4);
  return [numbers.slice(0, 2), numbers.slice(2), ["1", "0"]];
}
