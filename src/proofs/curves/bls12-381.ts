import { bls12_381 as noble } from "@noble/curves/bls12-381.js";
import type { Curve } from "./curve.ts";
import { nobleCurve } from "./noble.ts";

export const bls12381: Curve = nobleCurve("bls12381", ["bls12-381", "bls12_381"], noble);
