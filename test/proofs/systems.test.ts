// Each protocol on each of its curves, with proofs that snarkjs made. snarkjs is no oracle for refusals: it accepts some of these.

import { bls12_381 } from "@noble/curves/bls12-381.js";
import { bn254 } from "@noble/curves/bn254.js";
import { describe, expect, test } from "vitest";
import {
  checkDefinition,
  circuitDefinition,
  registeredVerifier,
  vkHash,
} from "../../src/proofs/registered/index.ts";
import { systemOf } from "../../src/proofs/systems/index.ts";
import { CIRCUITS, type Recorded, recorded, SCHEMES } from "../circuits/index.ts";
import { g1Of, g1Text, g2Of, g2Text, outsideG1, outsideG2 } from "./points.ts";

const NO_PAIRING = "the pairing equation does not hold";
const INFINITY = ["0", "1", "0"];

function definitionOf({ verifying_key, public_inputs }: Recorded, key: object = verifying_key) {
  const signals = public_inputs.map((_, i) => ({ name: `s${i}` }));
  return circuitDefinition.parse({ system: verifying_key.protocol, verifying_key: key, signals });
}

function keyVerdict(made: Recorded, key: object): string {
  const check = checkDefinition(definitionOf(made, key));
  return check.ok ? "accepted" : check.reason;
}

function judge(made: Recorded): (proof: unknown, signals?: unknown) => string {
  const verify = registeredVerifier(definitionOf(made));
  return (proof, public_inputs = made.public_inputs) => {
    const verdict = verify({ public_inputs: made.public_inputs.map(() => null) }, { proof, public_inputs });
    return verdict.valid ? "accepted" : verdict.reason;
  };
}

/** Each point and scalar of a proof, with a function that replaces it. */
function elements(proof: object): { name: string; value: unknown; replace(value: unknown): object }[] {
  return Object.entries(proof).flatMap(([name, value]) => {
    if (name === "protocol" || name === "curve") return [];
    const replace = (other: unknown) => ({ ...proof, [name]: other });
    if (typeof value === "string" || Array.isArray(value)) return [{ name, value, replace }];
    return elements(value).map((inner) => ({
      ...inner,
      replace: (other: unknown) => replace(inner.replace(other)),
    }));
  });
}

describe.each(SCHEMES)("$protocol on $curve", (scheme) => {
  const curve = scheme.curve === "bn128" ? bn254 : bls12_381;
  const { Fr, Fp } = curve.fields;
  const made = recorded("mul", scheme);
  const verdict = judge(made);
  const changedKey = (change: object) => keyVerdict(made, { ...made.verifying_key, ...change });

  function changes(name: string, value: unknown): (readonly [unknown, string])[] {
    if (!Array.isArray(value)) {
      const number = BigInt(String(value));
      return [
        [String(Fr.add(number, 1n)), name === "inv" ? "inv is not the inverse" : NO_PAIRING],
        [String(number + Fr.ORDER), `${name} is not a canonical`],
        [`0${number}`, `${name} is not a canonical`],
      ];
    }
    const outside = `${name} is on the curve, but not in its prime-order subgroup`;
    if (Array.isArray(value[0])) {
      return [
        [g2Text(g2Of(value, curve).negate()), NO_PAIRING],
        [value.with(1, value[0]), `${name} is not on the curve`],
        [g2Text(outsideG2(curve)), outside],
      ];
    }
    return [
      [g1Text(g1Of(value, curve).negate()), NO_PAIRING],
      [value.with(1, value[0]), `${name} is not on the curve`],
      [value.with(0, String(BigInt(value[0]) + Fp.ORDER)), `${name}[0] is not a canonical`],
      [INFINITY, `${name} is the point at infinity`],
      ...(curve === bn254 ? [] : [[g1Text(outsideG1(curve)), outside] as const]),
    ];
  }

  test("keys and proofs of snarkjs are accepted, with 0 signals and with many", () => {
    for (const name of ["mul", "nopub", "shapes", "bits"] as const) {
      if (!CIRCUITS[name].schemes.includes(scheme)) continue;
      const other = recorded(name, scheme);
      expect([keyVerdict(other, other.verifying_key), judge(other)(other.proof)], name).toEqual([
        "accepted",
        "accepted",
      ]);
    }
  });

  test("a change to any element of the proof is refused", () => {
    expect(elements(made.proof)).toHaveLength({ groth16: 3, plonk: 15, fflonk: 20 }[scheme.protocol]);
    for (const { name, value, replace } of elements(made.proof)) {
      for (const [other, reason] of changes(name, value))
        expect(verdict(replace(other)), name).toContain(reason);
      expect(verdict(replace(undefined))).toContain(`${name} is not`);
    }
    expect(verdict({ ...made.proof, more: 1 })).toContain("has fields other than");
  });

  test("a change to any signal is refused", () => {
    for (const [i, signal] of made.public_inputs.entries()) {
      for (const [other, reason] of changes(`public signal ${i}`, signal)) {
        expect(verdict(made.proof, made.public_inputs.with(i, String(other)))).toContain(reason);
      }
    }
    expect(verdict(made.proof, [...made.public_inputs, "0"])).toContain("a list of length 2");
  });

  test("degenerate keys are refused", () => {
    const secret = scheme.protocol === "groth16" ? "vk_delta_2" : "X_2";
    const one = curve.G2.Point.BASE;
    for (const point of [one, one.negate()])
      expect(changedKey({ [secret]: g2Text(point) })).toContain("anyone can forge");
    expect(changedKey({ [secret]: INFINITY.map((c) => [c, "0"]) })).toContain("infinity");
    expect(changedKey({ [secret]: g2Text(outsideG2(curve)) })).toContain("subgroup");
    const { vk_beta_2, vk_alpha_1, k1, w } = made.verifying_key;
    const domain = [{ w: "1" }, { k1: "0" }, { k1: w }, { k2: k1 }, { power: 99 }, { nPublic: 4_096 }];
    const stray = curve === bn254 ? INFINITY : g1Text(outsideG1(curve));
    const own = {
      groth16: [
        { vk_alpha_1: g1Text(curve.G1.Point.BASE) },
        { vk_delta_2: vk_beta_2 },
        { vk_gamma_2: vk_beta_2 },
        { IC: [vk_alpha_1, vk_alpha_1, stray] },
      ],
      plonk: [...domain, { S1: stray }],
      fflonk: [...domain, { C0: stray }, { w3: "1" }, { wr: "1" }, { curve: "bls12381" }],
    };
    for (const change of own[scheme.protocol]) expect(changedKey(change)).toContain(Object.keys(change)[0]);
  });

  test("the hash of a key covers each of its fields", () => {
    const { vk_alphabeta_12: _, ...key } = made.verifying_key;
    const changed = Object.keys(key).map((name) => ({ ...key, [name]: name === "nPublic" ? 7 : "7" }));
    expect(new Set([key, ...changed].map((one) => vkHash(definitionOf(made, one)))).size).toBe(
      changed.length + 1,
    );
  });

  test("a constant may be any element of this curve's field", () => {
    const parses = (equals: unknown) =>
      circuitDefinition.safeParse({ ...definitionOf(made), signals: [{ name: "c", equals: String(equals) }] })
        .success;
    expect([Fr.ORDER - 1n, Fr.ORDER, "x"].map(parses)).toEqual([true, false, false]);
  });
});

test("bn254 is another name of bn128", () => {
  const made = recorded("mul");
  expect(definitionOf(made, { ...made.verifying_key, curve: "bn254" })).toEqual(definitionOf(made));
  expect(judge(made)({ ...made.proof, curve: "BN254" })).toBe("accepted");
});

describe.each(SCHEMES.filter(({ protocol }) => protocol === "groth16"))(
  "gnark's JSON on $curve",
  (scheme) => {
    const made = recorded("mul", scheme);
    const point = (text: unknown) => {
      const [X, Y] = (text as unknown[]).map((c) => (Array.isArray(c) ? { A0: c[0], A1: c[1] } : c));
      return { X, Y };
    };
    const { vk_alpha_1, vk_beta_2, vk_gamma_2, vk_delta_2, IC } = made.verifying_key;
    const key = {
      G1: { Alpha: point(vk_alpha_1), K: (IC as unknown[]).map(point) },
      G2: { Beta: point(vk_beta_2), Gamma: point(vk_gamma_2), Delta: point(vk_delta_2) },
      CommitmentKey: { G: point(vk_beta_2) },
      PublicAndCommitmentCommitted: [],
    };
    const [Ar, Bs, Krs] = [made.proof.pi_a, made.proof.pi_b, made.proof.pi_c].map(point);
    const proof = { Ar, Bs, Krs, Commitments: [], CommitmentPok: { X: 0, Y: 0 } };

    test("is read, and kept in the format of snarkjs", () => {
      const definition = definitionOf(made, key);
      const { public_inputs } = made;
      expect([keyVerdict(made, key), vkHash(definition)]).toEqual(["accepted", vkHash(definitionOf(made))]);
      expect(registeredVerifier(definition)({ public_inputs }, { proof, public_inputs })).toEqual({
        valid: true,
        public_inputs,
        proof: made.proof,
      });
      const { ORDER } = (scheme.curve === "bn128" ? bn254 : bls12_381).fields.Fr;
      const output = systemOf(definition).output.parse({
        proof,
        public: { Y: 35, Secret: [null, null], A: ["3", { B: -1 }] },
      });
      expect(output.public_inputs).toEqual(["35", "3", String(ORDER - 1n)]);
    });

    test("with stray commitments or other fields is refused by their name", () => {
      expect(keyVerdict(made, { ...made.verifying_key, commitmentKey: [Ar] })).toContain(
        "key has gnark commitments",
      );
      expect(judge(made)({ ...proof, Commitments: [Ar] })).toContain("Commitments is not a list of length 0");
      expect(judge(made)({ ...proof, Ar: { ...Ar, Z: [] } })).toContain("has fields other than X and Y");
    });
  },
);
