// Parses gnark PLONK proofs, both from gnark's JSON and from the 32-byte words that its contracts accept.

import type { Curve, G1 } from "../../curves/curve.ts";
import { parseElement } from "../../curves/points.ts";
import { affine } from "../circom/calldata.ts";
import { type Fields, strictFields } from "../circom/protocol.ts";
import { PLONK_VALUES } from "../gnark/files.ts";
import { fieldsOf, g1Fields, g1List, listOf, readG1, scalarText } from "../gnark/json.ts";
import { type Three, three } from "./key.ts";

export const PROOF_FIELDS = ["LRO", "Z", "H", "Bsb22Commitments", "BatchedProof", "ZShiftedOpening"];

export interface PlonkProof {
  readonly LRO: Three<G1>;
  readonly Z: G1;
  /** The three parts of the quotient. */
  readonly H: Three<G1>;
  readonly commitments: readonly G1[];
  /**
   * The value of the linearized polynomial at zeta. The contract format omits it, because it can be derived
   * from the other fields.
   */
  readonly linearised: bigint | undefined;
  /** The evaluations at zeta of l, r, o, s1 and s2, followed by each commitment's selector. */
  readonly values: readonly bigint[];
  readonly opening: G1;
  /** The value of Z at w·zeta. */
  readonly shifted_value: bigint;
  readonly shifted_opening: G1;
}

/**
 * Normalizes a proof for storage, with all numbers as strings, which gnark can still read. Rejects unknown
 * fields.
 */
export function storedProof(given: unknown, commitments: number): Fields {
  const proof = strictFields(given, "the proof", PROOF_FIELDS, ["protocol", "curve"]);
  const batched = strictFields(proof.BatchedProof, "BatchedProof", ["H", "ClaimedValues"]);
  const shifted = strictFields(proof.ZShiftedOpening, "ZShiftedOpening", ["H", "ClaimedValue"]);
  return {
    protocol: "gnark-plonk",
    curve: "bn128",
    ...proof,
    LRO: three(proof.LRO, "LRO", g1Fields),
    Z: g1Fields(proof.Z, "Z"),
    H: three(proof.H, "H", g1Fields),
    Bsb22Commitments: listOf(proof.Bsb22Commitments, "Bsb22Commitments", commitments).map((point, i) =>
      g1Fields(point, `Bsb22Commitments[${i}]`),
    ),
    BatchedProof: {
      H: g1Fields(batched.H, "BatchedProof.H"),
      ClaimedValues: listOf(batched.ClaimedValues, "ClaimedValues", PLONK_VALUES + commitments).map((value) =>
        scalarText(value),
      ),
    },
    ZShiftedOpening: {
      H: g1Fields(shifted.H, "ZShiftedOpening.H"),
      ClaimedValue: scalarText(shifted.ClaimedValue),
    },
  };
}

/**
 * Parses a stored proof. Points at infinity are rejected, because gnark blinds every polynomial in a proof.
 */
export function parseProof(curve: Curve, proof: Fields, commitments: number): PlonkProof {
  const point = (value: unknown, name: string): G1 => readG1(curve, value, name);
  const [batched, shifted] = [fieldsOf(proof.BatchedProof), fieldsOf(proof.ZShiftedOpening)];
  const [linearised, ...values] = listOf(
    batched.ClaimedValues,
    "ClaimedValues",
    PLONK_VALUES + commitments,
  ).map((value, i) => parseElement(curve.Fr, value, `ClaimedValues[${i}]`));
  return {
    LRO: three(proof.LRO, "LRO", point),
    Z: point(proof.Z, "Z"),
    H: three(proof.H, "H", point),
    commitments: listOf(proof.Bsb22Commitments, "Bsb22Commitments", commitments).map((value, i) =>
      point(value, `Bsb22Commitments[${i}]`),
    ),
    linearised,
    values,
    opening: point(batched.H, "BatchedProof.H"),
    shifted_value: parseElement(curve.Fr, shifted.ClaimedValue, "ZShiftedOpening.ClaimedValue"),
    shifted_opening: point(shifted.H, "ZShiftedOpening.H"),
  };
}

/** How many words `MarshalSolidity` writes. */
export const contractWordCount = (commitments: number): number => 24 + 3 * commitments;

/** Converts a verified proof to the words that gnark's `MarshalSolidity` would write. */
export function contractWords(proof: Fields): unknown[] {
  const points = (...all: unknown[]): unknown[] => all.flat().flatMap((point) => affine(g1List(point)));
  const [batched, shifted] = [fieldsOf(proof.BatchedProof), fieldsOf(proof.ZShiftedOpening)];
  const values = batched.ClaimedValues as readonly unknown[];
  return [
    ...points(proof.LRO, proof.H),
    ...values.slice(1, PLONK_VALUES),
    ...points(proof.Z),
    shifted.ClaimedValue,
    ...points(batched.H, shifted.H),
    ...values.slice(PLONK_VALUES),
    ...points(proof.Bsb22Commitments),
  ];
}

/** The inverse of {@link contractWords}. The caller has checked that there are `contractWordCount` words. */
export function parseContractWords(curve: Curve, words: readonly string[], commitments: number): PlonkProof {
  let next = 0;
  const word = (): string | undefined => words[next++];
  const point = (): Fields => ({ X: word(), Y: word() });
  const many = <Item>(length: number, item: () => Item): Item[] => Array.from({ length }, item);
  const [LRO, H, values] = [many(3, point), many(3, point), many(PLONK_VALUES - 1, word)];
  const [Z, ClaimedValue, opening, shiftedOpening] = [point(), word(), point(), point()];
  const proof = {
    LRO,
    Z,
    H,
    BatchedProof: { H: opening, ClaimedValues: ["0", ...values, ...many(commitments, word)] },
    ZShiftedOpening: { H: shiftedOpening, ClaimedValue },
    Bsb22Commitments: many(commitments, point),
  };
  return { ...parseProof(curve, proof, commitments), linearised: undefined };
}
