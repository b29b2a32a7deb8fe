// Reads numbers and points in gnark's JSON format, as written by Go's encoding/json. A point is `{X, Y}`, and
// the point at infinity is (0, 0).

import { isObject } from "../../../util/objects.ts";
import { bn254 } from "../../curves/bn254.ts";
import type { Curve, G1, G2 } from "../../curves/curve.ts";
import { parseG1, parseG2 } from "../../curves/points.ts";
import { Malformed } from "../../verification/malformed.ts";
import { type Fields, strictFields } from "../circom/protocol.ts";

const LEVELS_MAX = 32;

export const fieldsOf = (value: unknown): Fields => (isObject(value) ? value : {});

/**
 * Checks that `value` is a list of the given length. Null counts as empty, because that is how Go serializes
 * a nil slice.
 */
export function listOf(value: unknown, name: string, length: number): readonly unknown[] {
  const list = value ?? [];
  if (Array.isArray(list) && list.length === length) return list;
  throw new Malformed(`${name} is not a list of length ${length}`);
}

/**
 * Converts small numbers, which gnark writes without quotes, to strings. Other values pass through and are
 * validated later.
 */
const text = (value: unknown): unknown => (Number.isSafeInteger(value) ? String(value) : value);

/**
 * Converts a scalar to a decimal string. gnark writes scalars just below the field order as negative numbers.
 */
export function scalarText(value: unknown, order: bigint = bn254.Fr.ORDER): unknown {
  return Number.isSafeInteger(value) && Number(value) < 0
    ? String(order + BigInt(Number(value)))
    : text(value);
}

/**
 * Flattens a JSON public witness, which mirrors the circuit's struct, into a list of signals. Secret arrays
 * appear in it filled with nulls, which we drop.
 */
export function witnessSignals(witness: unknown, order?: bigint): unknown[] {
  const leaves = (value: unknown, levels: number): unknown[] =>
    typeof value === "object" && value !== null && levels > 0
      ? Object.values(value).flatMap((part) => leaves(part, levels - 1))
      : [scalarText(value, order)];
  return leaves(witness, LEVELS_MAX).filter((leaf) => leaf !== null);
}

/** Converts a G1 point to snarkjs format. */
export function g1List(point: unknown): unknown[] {
  const { X, Y } = fieldsOf(point);
  return [text(X), text(Y), "1"];
}

export function g2List(point: unknown): unknown[][] {
  const { X, Y } = fieldsOf(point);
  return [X, Y, { A0: 1, A1: 0 }].map(fieldsOf).map(({ A0, A1 }) => [text(A0), text(A1)]);
}

/** Normalizes a G1 point's coordinates to strings. Throws `Malformed` if it has unknown fields. */
export function g1Fields(point: unknown, name: string): Fields {
  const { X, Y } = strictFields(point, name, ["X", "Y"]);
  return { X: text(X), Y: text(Y) };
}

export function g2Fields(point: unknown, name: string): Fields {
  const { X, Y } = strictFields(point, name, ["X", "Y"]);
  const coordinate = (value: unknown): Fields => {
    const { A0, A1 } = strictFields(value, `a coordinate of ${name}`, ["A0", "A1"]);
    return { A0: text(A0), A1: text(A1) };
  };
  return { X: coordinate(X), Y: coordinate(Y) };
}

export function isInfinity(point: unknown): boolean {
  const [x, y] = g1List(point);
  return x === "0" && y === "0";
}

export const readG1 = (curve: Curve, point: unknown, name: string): G1 => parseG1(curve, g1List(point), name);
export const readG2 = (curve: Curve, point: unknown, name: string): G2 => parseG2(curve, g2List(point), name);

/** Like `readG1`, but also accepts the point at infinity, which is the commitment to all-zero values. */
export function readG1OrInfinity(curve: Curve, point: unknown, name: string): G1 {
  return isInfinity(point) ? curve.sum([]) : readG1(curve, point, name);
}
