// Converts gnark's Groth16 keys and proofs, from JSON or binary, to snarkjs format so that the same checks
// apply. Proofs with commitments stay in gnark's JSON format, because snarkjs couldn't verify them anyway,
// and gnark can read that format.

import { isObject } from "../../../util/objects.ts";
import type { Curve } from "../../curves/curve.ts";
import { curves } from "../../curves/index.ts";
import { parseDecimal } from "../../encoding/field.ts";
import { Malformed } from "../../verification/malformed.ts";
import { type Dialect, type Fields, isEmpty, strictFields } from "../circom/protocol.ts";
import { decodedProof, groth16Key, groth16Proof, keyDecoder, publicWitness } from "../gnark/files.ts";
import {
  fieldsOf,
  g1Fields,
  g1List,
  g2Fields,
  g2List,
  isInfinity,
  listOf,
  witnessSignals,
} from "../gnark/json.ts";
import { commitmentCount } from "./commitment-keys.ts";

export const gnark: Dialect = {
  key(given) {
    const key = typeof given === "string" ? groth16Key(keyDecoder(given)) : given;
    if (!isObject(key.G1) || !isObject(key.G2) || !Array.isArray(key.G1.K)) return key;
    const { Alpha, K } = key.G1;
    const commitments = commitmentFields(key);
    return {
      protocol: "groth16",
      curve: curveWith(Alpha)?.name ?? "unknown",
      nPublic: K.length - 1 - commitmentCount(commitments),
      vk_alpha_1: g1List(Alpha),
      vk_beta_2: g2List(key.G2.Beta),
      vk_gamma_2: g2List(key.G2.Gamma),
      vk_delta_2: g2List(key.G2.Delta),
      IC: K.map(g1List),
      ...commitments,
    };
  },
  hasCommitments: (key) => commitmentCount(key) > 0,
  *proof(given, key) {
    const proof = yield* decodedProof(given, groth16Proof);
    if (!isObject(proof) || !("Ar" in proof)) return proof;
    const {
      Ar,
      Bs,
      Krs,
      Commitments,
      CommitmentPok = { X: 0, Y: 0 },
      protocol = "groth16",
      curve = key.curve,
    } = strictFields(
      proof,
      "the proof",
      ["Ar", "Bs", "Krs"],
      ["Commitments", "CommitmentPok", "protocol", "curve"],
    );
    const points = {
      Ar: g1Fields(Ar, "Ar"),
      Bs: g2Fields(Bs, "Bs"),
      Krs: g1Fields(Krs, "Krs"),
      Commitments: listOf(Commitments, "Commitments", commitmentCount(key)).map((point, i) =>
        g1Fields(point, `Commitments[${i}]`),
      ),
      CommitmentPok: g1Fields(CommitmentPok, "CommitmentPok"),
    };
    if (points.Commitments.length > 0) return { ...points, protocol, curve };
    if (!isInfinity(CommitmentPok))
      throw new Malformed("the proof has a CommitmentPok, but the key has no commitments");
    return { pi_a: g1List(Ar), pi_b: g2List(Bs), pi_c: g1List(Krs), protocol, curve };
  },
  signals(witness, proof) {
    if (typeof witness === "string") return publicWitness(witness);
    if ("proof" in proof) return witnessSignals(witness);
    const order = curveWith(proof.Ar)?.Fr.ORDER;
    return order === undefined ? witness : witnessSignals(witness, order);
  },
};

/** Normalizes a key's commitment fields to the format that gnark 0.12 and later use. */
function commitmentFields({
  PublicAndCommitmentCommitted: committed,
  CommitmentKeys,
  CommitmentKey,
  CommitmentInfo,
}: Fields): Fields {
  // If we ignored the commitment, its challenge would be treated as an ordinary public signal, which the
  // prover could choose freely.
  if (!isEmpty(fieldsOf(CommitmentInfo).Committed))
    throw new Malformed("it contains a commitment from gnark 0.8: regenerate the keys with a later version");
  // gnark 0.10 and earlier write a `CommitmentKey` even if the circuit has no commitments, so ignore that
  // field here.
  if (isEmpty(committed) && isEmpty(CommitmentKeys)) return {};
  if (!Array.isArray(committed)) throw new Malformed("PublicAndCommitmentCommitted is not a list");
  const keys =
    CommitmentKeys === undefined
      ? committed.map(() => CommitmentKey)
      : listOf(CommitmentKeys, "CommitmentKeys", committed.length);
  return {
    PublicAndCommitmentCommitted: committed.map((wires) => wires ?? []),
    CommitmentKeys: keys.map((key, i) => {
      // gnark 0.11 calls this field `GSigma`.
      const { G, GSigma, GSigmaNeg = GSigma, GRootSigmaNeg } = fieldsOf(key);
      if (G === undefined)
        throw new Malformed(
          "the JSON has no commitment key, because gnark 0.9 omits it: use the key's binary file",
        );
      // Older keys contain G and G^(-1/σ). Swapping them gives a point and its (-σ)th power, which is what
      // newer keys contain.
      const [base, power] = GRootSigmaNeg === undefined ? [G, GSigmaNeg] : [GRootSigmaNeg, G];
      const name = `a point of commitment key ${i}`;
      return { G: g2Fields(base, name), GSigmaNeg: g2Fields(power, name) };
    }),
  };
}

/** Finds the curve that a point lies on, because gnark's formats don't identify the curve. */
function curveWith(point: unknown): Curve | undefined {
  return curves.find((curve) => {
    const [x, y] = g1List(point).map((coordinate) => parseDecimal(coordinate, curve.Fp.ORDER));
    return x !== undefined && y !== undefined && curve.g1(x, y) !== undefined;
  });
}
