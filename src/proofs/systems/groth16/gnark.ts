// gnark's own JSON, as Go's encoding/json writes it, in the format of snarkjs. The numbers are checked in the result.

import type { Curve } from "../../curves/curve.ts";
import { curves } from "../../curves/index.ts";
import { parseDecimal } from "../../field.ts";
import { Malformed } from "../../malformed.ts";
import { type Dialect, type Fields, isObject, only } from "../circom/protocol.ts";

const LEVELS_MAX = 32;

export const gnark: Dialect = {
  key(key) {
    if (!isObject(key.G1) || !isObject(key.G2) || !Array.isArray(key.G1.K)) return key;
    const { Alpha, K } = key.G1;
    // Early versions write a `CommitmentKey` for every circuit; these two say whether it is used.
    const commitments = ["CommitmentKeys", "PublicAndCommitmentCommitted"].filter(
      (name) => !isEmpty(key[name]),
    );
    return {
      protocol: "groth16",
      curve: curveWith(Alpha)?.name ?? "one that Troika does not know",
      nPublic: K.length - 1,
      vk_alpha_1: g1(Alpha),
      vk_beta_2: g2(key.G2.Beta),
      vk_gamma_2: g2(key.G2.Gamma),
      vk_delta_2: g2(key.G2.Delta),
      IC: K.map(g1),
      ...Object.fromEntries(commitments.map((name) => [name, key[name]])),
    };
  },
  proof(proof, curve) {
    if (!isObject(proof) || !("Ar" in proof)) return proof;
    const {
      Ar,
      Bs,
      Krs,
      Commitments,
      CommitmentPok = { X: 0, Y: 0 },
    } = only(proof, "the proof", ["Ar", "Bs", "Krs"], ["Commitments", "CommitmentPok"]);
    const { X, Y } = only(CommitmentPok, "CommitmentPok", ["X", "Y"]);
    if (!isEmpty(Commitments) || text(X) !== "0" || text(Y) !== "0")
      throw commitmentsRefused("proof", "Commitments");
    for (const [name, point] of Object.entries({ Ar, Bs, Krs })) only(point, name, ["X", "Y"]);
    for (const coordinate of Object.values(fields(Bs))) only(coordinate, "a coordinate of Bs", ["A0", "A1"]);
    return { pi_a: g1(Ar), pi_b: g2(Bs), pi_c: g1(Krs), protocol: "groth16", curve };
  },
  signals(witness, proof) {
    const order = curveWith(proof.Ar)?.Fr.ORDER;
    if (order === undefined) return witness;
    // The public witness has the shape of the circuit's struct, and elements just below the order as negative numbers.
    const leaves = (value: unknown, levels: number): unknown[] =>
      typeof value === "object" && value !== null && levels > 0
        ? Object.values(value).flatMap((part) => leaves(part, levels - 1))
        : [
            text(
              Number.isSafeInteger(value) && Number(value) < 0
                ? String(order + BigInt(Number(value)))
                : value,
            ),
          ];
    // A secret array keeps its place, filled with null.
    return leaves(witness, LEVELS_MAX).filter((leaf) => leaf !== null);
  },
};

/** gnark adds a point to the proof and a pairing to the verification for circuits that use commitments. */
export function commitmentsRefused(what: "key" | "proof", field: string): Malformed {
  return new Malformed(
    `the ${what} has gnark commitments (${field}), which are not supported: use a circuit without api.Commit, which gnark's range checks call too`,
  );
}

export function isEmpty(value: unknown): boolean {
  return value === undefined || value === null || (Array.isArray(value) && value.length === 0);
}

/** gnark does not name the curve. */
function curveWith(point: unknown): Curve | undefined {
  return curves.find((curve) => {
    const [x, y] = g1(point).map((coordinate) => parseDecimal(coordinate, curve.Fp.ORDER));
    return x !== undefined && y !== undefined && curve.g1(x, y) !== undefined;
  });
}

const fields = (value: unknown): Fields => (isObject(value) ? value : {});
/** Short numbers have no quotes. */
const text = (value: unknown): unknown => (Number.isSafeInteger(value) ? String(value) : value);

function g1(point: unknown): unknown[] {
  const { X, Y } = fields(point);
  return [text(X), text(Y), "1"];
}

function g2(point: unknown): unknown[] {
  const { X, Y } = fields(point);
  return [X, Y, { A0: 1, A1: 0 }].map(fields).map(({ A0, A1 }) => [text(A0), text(A1)]);
}
