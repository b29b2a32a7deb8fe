// Looks up the supported curves by the names that appear in keys and proofs.

import { bls12381 } from "./bls12-381.ts";
import { bn254 } from "./bn254.ts";
import type { Curve } from "./curve.ts";

export const curves: readonly Curve[] = [bn254, bls12381];

export function curveNamed(name: unknown): Curve | undefined {
  const lower = typeof name === "string" ? name.toLowerCase() : "";
  return curves.find((curve) => curve.name === lower || curve.aliases.includes(lower));
}

const faster = new Map<Curve, () => Curve>();

/**
 * Registers a faster implementation of `curve` for keys that are checked or prepared from now on. `make` is
 * called on first use.
 */
export function installCurve(curve: Curve, make: () => Curve): void {
  let made: Curve | undefined;
  faster.set(curve, () => (made ??= make()));
}

export function fastest(curve: Curve): Curve {
  return faster.get(curve)?.() ?? curve;
}
