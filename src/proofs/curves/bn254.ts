import { bn254 as noble } from "@noble/curves/bn254.js";
import type { Curve } from "./curve.ts";
import { nobleCurve } from "./noble.ts";

export const bn254: Curve = nobleCurve("bn128", ["bn254", "altbn128", "alt_bn128"], noble);
