// Groth16. A proof (A, B, C) for public signals s holds if
//
//   e(-A, B) · e(alpha, beta) · e(IC[0] + sum s[i]·IC[i+1], gamma) · e(C, delta) = 1      (Groth 2016, section 3.2)

import { affine, isWide, pointWords, proofWords, quotedWord, wideCalldata } from "../circom/calldata.ts";
import type { Protocol } from "../circom/protocol.ts";
import { batchedEquation } from "./batch.ts";
import { COMMITMENT_KEY_FIELDS, commitmentCount } from "./commitment-keys.ts";
import { COMMITTED_PROOF_FIELDS, committedCalldata, committedEquation } from "./commitments.ts";
import { gnark } from "./gnark.ts";
import { checkKey, parseKey } from "./key.ts";

export const groth16: Protocol<"groth16"> = {
  name: "groth16",
  curves: ["bn128", "bls12381"],
  keyFields: ["vk_alpha_1", "vk_beta_2", "vk_gamma_2", "vk_delta_2", "IC", ...COMMITMENT_KEY_FIELDS],
  proofFields: (key) => (commitmentCount(key) > 0 ? COMMITTED_PROOF_FIELDS : ["pi_a", "pi_b", "pi_c"]),
  dialect: gnark,
  calldata(proof, signals, curve) {
    if ("Commitments" in proof) return committedCalldata(proof, signals);
    const { pi_a, pi_b, pi_c } = proof;
    if (isWide(curve)) {
      const points = [pi_a, pi_b, pi_c].map((point) => pointWords(curve, point));
      return wideCalldata(points, signals);
    }
    const pair = (numbers: readonly unknown[]): string => proofWords(numbers.map(quotedWord));
    const b = affine(pi_b).map((coordinate) => pair(affine(coordinate).reverse()));
    return `${pair(affine(pi_a))},[${b}],${pair(affine(pi_c))},[${signals.map(quotedWord)}]`;
  },
  checkKey,
  *prepare(curve, fields) {
    if (commitmentCount(fields) > 0) return yield* committedEquation(curve, fields);
    return batchedEquation(curve, yield* parseKey(curve, fields));
  },
};
