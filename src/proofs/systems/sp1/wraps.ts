// SP1's two wrappers for on-chain verification, Groth16 and PLONK. They have the same versions and public
// signals.

import { bn254 } from "../../curves/bn254.ts";
import type { Curve } from "../../curves/curve.ts";
import { fastest } from "../../curves/index.ts";
import { parseElement } from "../../curves/points.ts";
import { bytesToField } from "../../encoding/field.ts";
import { PairingFailed } from "../../verification/malformed.ts";
import type { Steps } from "../../verification/steps.ts";
import type { Fields } from "../circom/protocol.ts";
import { equationHolds } from "../gnark-plonk/equation.ts";
import { type PlonkKey, parseKey } from "../gnark-plonk/key.ts";
import { contractWordCount, parseContractWords } from "../gnark-plonk/proof.ts";
import type { VerifyingKey } from "../groth16/key.ts";
import { PROOF_BYTES, requireProof, WORD_BYTES, type WrapVersion, wordAt } from "../zkvm/wrap.ts";
import key40 from "./keys/4.0.json" with { type: "json" };
import plonk40 from "./keys/4.0-plonk.json" with { type: "json" };
import key50 from "./keys/5.0.json" with { type: "json" };
import plonk50 from "./keys/5.0-plonk.json" with { type: "json" };
import key60 from "./keys/6.0.json" with { type: "json" };
import plonk60 from "./keys/6.0-plonk.json" with { type: "json" };
import key61 from "./keys/6.1.json" with { type: "json" };
import plonk61 from "./keys/6.1-plonk.json" with { type: "json" };

interface Sp1Version<Key> extends WrapVersion<Key> {
  /**
   * Identifies SP1's genuine recursion programs. If we didn't check it, a forger could substitute their own.
   */
  readonly vk_root?: string;
}

/**
 * The keys and constants come from `contracts/src` in succinctlabs/sp1-contracts (MIT), which has one
 * directory per version. For 6.1, the PLONK key is the file whose SHA-256 appears in SP1's contract.
 */
export const sp1Versions: readonly (Sp1Version<VerifyingKey> & {
  readonly plonk: { readonly selector: string; readonly key: Fields };
})[] = [
  {
    version: "4.0",
    selector: "11b6a09d",
    caution: "it has a soundness defect, GHSA-6248-228x-mmvh, fixed in 5.0.0",
    key: key40,
    plonk: { selector: "1b34fe11", key: plonk40 },
  },
  { version: "5.0", selector: "a4594c59", key: key50, plonk: { selector: "d4e8ecd2", key: plonk50 } },
  {
    version: "6.0",
    selector: "0e78f4db",
    vk_root: "008cd56e10c2fe24795cff1e1d1f40d3a324528d315674da45d26afb376e8670",
    caution: "it has a soundness defect, GHSA-63x8-x938-vx33, fixed in 6.1.0",
    key: key60,
    plonk: { selector: "bb1a6f29", key: plonk60 },
  },
  {
    version: "6.1",
    selector: "4388a21c",
    vk_root: "002f850ee998974d6cc00e50cd0814b098c05bfade466d28573240d057f25352",
    key: key61,
    plonk: { selector: "5a093a2f", key: plonk61 },
  },
];

export interface Wrap<Key> {
  readonly title: string;
  readonly versions: readonly Sp1Version<Key>[];
  readonly proof_bytes: number;
  /** Verifies the words of a proof, and returns the signals as decimals. Throws `Malformed`. */
  require(version: Sp1Version<Key>, words: Uint8Array, signals: readonly bigint[]): Steps<readonly string[]>;
}

export const groth16Wrap: Wrap<VerifyingKey> = {
  title: "Groth16",
  versions: sp1Versions,
  proof_bytes: PROOF_BYTES,
  require: requireProof,
};

/** SP1's circuit has one commitment, for its range checks. */
const COMMITMENTS = 1;
const PLONK_WORDS = contractWordCount(COMMITMENTS);
const preparedKeys = new WeakMap<Fields, { readonly curve: Curve; readonly key: PlonkKey }>();

export const plonkWrap: Wrap<Fields> = {
  title: "PLONK",
  versions: sp1Versions.map((version) => ({ ...version, ...version.plonk })),
  proof_bytes: PLONK_WORDS * WORD_BYTES,
  *require({ key }, bytes, signals) {
    yield;
    const prepared = preparedKeys.get(key) ?? { curve: fastest(bn254), key: parseKey(fastest(bn254), key) };
    preparedKeys.set(key, prepared);
    const { curve } = prepared;
    const words = Array.from({ length: PLONK_WORDS }, (_, i) => String(bytesToField(wordAt(bytes, i))));
    const proof = parseContractWords(curve, words, COMMITMENTS);
    // Range-check the signals, because the prover chooses the nonce and it could exceed the field order.
    const inputs = signals.map((signal, i) => parseElement(curve.Fr, String(signal), `public signal ${i}`));
    if (yield* equationHolds(curve, prepared.key, proof, inputs)) return signals.map(String);
    throw new PairingFailed();
  },
};
