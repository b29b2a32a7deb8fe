// Verifies PLONK proofs, following section 8.3 of Gabizon, Williamson and Ciobotaru,
// https://eprint.iacr.org/2019/953.

import type { Curve, G1 } from "../../curves/curve.ts";
import { parseG1 } from "../../curves/points.ts";
import { Malformed } from "../../verification/malformed.ts";
import { inOneStep } from "../../verification/steps.ts";
import { isWide, pointWords, proofWords, quotedWord, wideCalldata } from "../circom/calldata.ts";
import type { Equation, Fields, Protocol } from "../circom/protocol.ts";
import { byName, evaluateAt, parsePoints, parseScalars, parseSetup, SETUP_FIELDS } from "./setup.ts";
import { challenge } from "./transcript.ts";

// The selectors are in the order of the transcript and the calldata.
const SELECTORS = ["Qm", "Ql", "Qr", "Qo", "Qc"] as const;
const WIRING = ["S1", "S2", "S3"] as const;
const POINTS = ["A", "B", "C", "Z", "T1", "T2", "T3", "Wxi", "Wxiw"] as const;
const EVALUATIONS = ["eval_a", "eval_b", "eval_c", "eval_s1", "eval_s2", "eval_zw"] as const;

export const plonk: Protocol<"plonk"> = {
  name: "plonk",
  curves: ["bn128", "bls12381"],
  keyFields: [...SETUP_FIELDS, ...SELECTORS, ...WIRING],
  proofFields: () => [...POINTS, ...EVALUATIONS],
  checkKey: (curve, key) => inOneStep(() => void equationOf(curve, key)),
  prepare: (curve, key) => inOneStep(() => equationOf(curve, key)),
  calldata(proof, signals, curve) {
    const numbers = [
      ...POINTS.flatMap((name) => pointWords(curve, proof[name])),
      ...EVALUATIONS.map((name) => proof[name]),
    ];
    if (isWide(curve)) return wideCalldata([numbers], signals);
    return `${proofWords(numbers.map(quotedWord))}[${signals.map(quotedWord)}]`;
  },
};

/**
 * Parses the key's selector commitments. An unused selector is the zero polynomial, so the point at infinity
 * is allowed.
 */
function parseSelectors(curve: Curve, key: Fields): Record<(typeof SELECTORS)[number], G1> {
  const unused = (name: string): boolean => JSON.stringify(key[name]) === '["0","1","0"]';
  if (SELECTORS.every(unused))
    throw new Malformed("all selectors are at infinity: the circuit has no constraints");
  return byName(SELECTORS, (name) => (unused(name) ? curve.sum([]) : parseG1(curve, key[name], name)));
}

function equationOf(curve: Curve, key: Fields): Equation {
  const setup = parseSetup(curve, key);
  const { w, k1, k2, generator } = setup;
  const { Qm, Ql, Qr, Qo, Qc } = parseSelectors(curve, key);
  const { S1, S2, S3 } = parsePoints(curve, key, WIRING);
  const circuit = [...SELECTORS, ...WIRING].map((name) => key[name]);

  return function* (proof, signals) {
    yield;
    const { A, B, C, Z, T1, T2, T3, Wxi, Wxiw } = parsePoints(curve, proof, POINTS);
    const evaluations = parseScalars(curve, proof, EVALUATIONS);
    const { eval_a: a, eval_b: b, eval_c: c, eval_s1: s1, eval_s2: s2, eval_zw: zw } = evaluations;

    const beta = challenge(curve, [...circuit, ...signals, proof.A, proof.B, proof.C]);
    const gamma = challenge(curve, [beta]);
    const alpha = challenge(curve, [beta, gamma, proof.Z]);
    const xi = challenge(curve, [alpha, proof.T1, proof.T2, proof.T3]);
    const v = challenge(curve, [xi, a, b, c, s1, s2, zw]);
    const u = challenge(curve, [proof.Wxi, proof.Wxiw]);
    const { vanishing, first, inputs } = evaluateAt(curve, setup, xi, signals);
    yield;

    const identity =
      alpha * (a + beta * xi + gamma) * (b + beta * k1 * xi + gamma) * (c + beta * k2 * xi + gamma);
    const permuted = alpha * (a + beta * s1 + gamma) * (b + beta * s2 + gamma) * zw;
    const r0 = inputs - first * alpha ** 2n - permuted * (c + gamma);
    const opened = -r0 + v * (a + v * (b + v * (c + v * (s1 + v * s2)))) + u * zw;
    return setup.opens(
      [
        [Wxi, 1n],
        [Wxiw, u],
      ],
      [
        [Qm, a * b],
        [Ql, a],
        [Qr, b],
        [Qo, c],
        [Qc, 1n],
        [Z, identity + first * alpha ** 2n + u],
        [S3, -permuted * beta],
        ...[T1, T2, T3].map((part, i) => [part, -vanishing * (vanishing + 1n) ** BigInt(i)] as const),
        ...[A, B, C, S1, S2].map((commitment, i) => [commitment, v ** BigInt(i + 1)] as const),
        [generator, -opened],
        [Wxi, xi],
        [Wxiw, u * xi * w],
      ],
    );
  };
}
