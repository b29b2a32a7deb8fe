// Verifies FFLONK proofs (Gabizon and Williamson, https://eprint.iacr.org/2021/1167).
//
// Each commitment combines k PLONK polynomials as C(X) = sum f[i](X^k)·X^i. Modulo X^k - xi, that equals sum
// f[i](xi)·X^i. The evaluations in a proof are therefore the coefficients of the remainder, so the verifier
// needs neither roots nor interpolation.

import type { Curve } from "../../curves/curve.ts";
import { parseG1 } from "../../curves/points.ts";
import { Malformed } from "../../verification/malformed.ts";
import { inOneStep } from "../../verification/steps.ts";
import { isWide, pointWords, proofWords, wideCalldata, word } from "../circom/calldata.ts";
import { type Equation, type Fields, type Protocol, strictFields } from "../circom/protocol.ts";
import { divide, evaluateAt, parsePoints, parseScalars, parseSetup, SETUP_FIELDS } from "../plonk/setup.ts";
import { challenge } from "../plonk/transcript.ts";

const ROOTS = ["w3", "w4", "w8", "wr"] as const;
// The points are in the order of the transcript and the calldata.
const POINTS = ["C1", "C2", "W1", "W2"] as const;
const FIXED = ["ql", "qr", "qm", "qo", "qc", "s1", "s2", "s3"] as const;
const OPENED = [...FIXED, "a", "b", "c", "z", "zw", "t1w", "t2w"] as const;
const EVALUATIONS = [...OPENED, "inv"] as const;

export const fflonk: Protocol<"fflonk"> = {
  name: "fflonk",
  curves: ["bn128", "bls12381"],
  keyFields: [...SETUP_FIELDS, ...ROOTS, "C0"],
  proofFields: () => ["polynomials", "evaluations"],
  checkKey: (curve, key) =>
    inOneStep(() => {
      equationOf(curve, key);
      checkRoots(curve, key);
    }),
  prepare: (curve, key) => inOneStep(() => equationOf(curve, key)),
  calldata({ polynomials, evaluations }, signals, curve) {
    const points = POINTS.flatMap((name) => pointWords(curve, (polynomials as Fields)[name]));
    const scalars = EVALUATIONS.map((name) => (evaluations as Fields)[name]);
    if (isWide(curve)) return wideCalldata([[...points, ...scalars]], signals);
    return `${proofWords([...points, ...scalars].map(word))},[${signals.map(word)}]`;
  },
};

/**
 * Validates the roots of unity in the key. Our verifier doesn't use them, but clients download the key from
 * us and may pass it to another verifier that does.
 */
function checkRoots(curve: Curve, key: Fields): void {
  const { w, w3, w4, w8, wr } = parseScalars(curve, key, ["w", ...ROOTS]);
  const zeros = { w3: w3 ** 2n + w3 + 1n, w4: w4 ** 2n + 1n, w8: w8 ** 4n + 1n, wr: wr ** 3n - w };
  const wrong = ROOTS.find((name) => curve.Fr.create(zeros[name]) !== 0n);
  if (wrong !== undefined) throw new Malformed(`${wrong} is not the expected root`);
}

function equationOf(curve: Curve, key: Fields): Equation {
  const { Fr } = curve;
  const setup = parseSetup(curve, key);
  const { w, k1, k2, generator } = setup;
  const C0 = parseG1(curve, key.C0, "C0");

  return function* (proof, signals) {
    yield;
    const texts = strictFields(proof.polynomials, "polynomials", POINTS);
    const { C1, C2, W1, W2 } = parsePoints(curve, texts, POINTS);
    const evaluations = parseScalars(
      curve,
      strictFields(proof.evaluations, "evaluations", EVALUATIONS),
      EVALUATIONS,
    );
    const { ql, qr, qm, qo, qc, s1, s2, s3, a, b, c, z, zw, t1w, t2w, inv } = evaluations;

    const beta = challenge(curve, [key.C0, ...signals, texts.C1]);
    const gamma = challenge(curve, [beta]);
    const seed = challenge(curve, [gamma, texts.C2]);
    const alpha = challenge(curve, [seed, ...OPENED.map((name) => evaluations[name])]);
    const y = challenge(curve, [alpha, texts.W1]);
    // The seed is raised to the power 24, so that xi has third, fourth and eighth roots.
    const xi = Fr.pow(seed, 24n);
    const xiw = Fr.mul(xi, w);
    const { vanishing, first, inputs, denominator } = evaluateAt(curve, setup, xi, signals);
    yield;

    const identity = (a + beta * xi + gamma) * (b + beta * k1 * xi + gamma) * (c + beta * k2 * xi + gamma);
    const permuted = (a + beta * s1 + gamma) * (b + beta * s2 + gamma) * (c + beta * s3 + gamma);
    const t0 = divide(Fr, ql * a + qr * b + qm * a * b + qo * c + qc + inputs, vanishing);
    const t1 = divide(Fr, (z - 1n) * first, vanishing);
    const t2 = divide(Fr, identity * z - permuted * zw, vanishing);

    const atY = (...coefficients: bigint[]): bigint =>
      coefficients.reduceRight((sum, next) => Fr.create(sum * y + next));
    const [here, shifted] = [y ** 3n - xi, y ** 3n - xiw];
    const [z0, z1, z2] = [y ** 8n - xi, y ** 4n - xi, here * shifted];
    const r0 = atY(ql, qr, qo, qm, qc, s1, s2, s3);
    const r1 = atY(a, b, c, t0);
    // C2 is opened at both xi and xi·w, so combine the two remainders using the Chinese remainder theorem.
    const r2 = divide(Fr, atY(z, t1, t2) * shifted - atY(zw, t1w, t2w) * here, xi - xiw);
    const [q1, q2] = [divide(Fr, alpha * z0, z1), divide(Fr, alpha ** 2n * z0, z2)];
    const isValid = setup.opens(
      [[W2, 1n]],
      [
        [C0, 1n],
        [C1, q1],
        [C2, q2],
        [generator, -(r0 + q1 * r1 + q2 * r2)],
        [W1, -z0],
        [W2, y],
      ],
    );

    // Check `inv` too, although we don't need it. The Solidity verifier uses interpolation, and rejects a
    // proof unless `inv` is the inverse of the product of all its denominators. The interpolation contributes
    // Z'(h)·(y - h) for each root h of the three divisors Z.
    const derivatives = -(8n ** 8n * 4n ** 4n * 3n ** 6n) * xi ** 12n * xiw ** 2n * (xi - xiw) ** 6n;
    if (isValid && Fr.create(inv * derivatives * z0 * (z1 * z2) ** 2n * vanishing * denominator) !== 1n) {
      throw new Malformed("inv is not the inverse that verifier contracts require");
    }
    return isValid;
  };
}
