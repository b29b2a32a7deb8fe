// Converts gnark's binary files for BN254 to its JSON format. The layouts follow `marshal.go` in
// `backend/groth16/bn254` and `backend/plonk/bn254`, and `backend/witness`. All functions throw `Malformed`
// on invalid input.

import { isObject } from "../../../util/objects.ts";
import { readBytes } from "../../encoding/bytes.ts";
import { SIGNALS_MAX } from "../../inputs/bounds.ts";
import { Malformed } from "../../verification/malformed.ts";
import { afterYield, type Steps } from "../../verification/steps.ts";
import { type Fields, strictFields } from "../circom/protocol.ts";
import { Decoder, WORD_BYTES } from "./decoder.ts";
import { COMMITMENTS_MAX } from "./hashes.ts";

const KEY_BYTES_MAX = 500_000;
const PROOF_BYTES_MAX = 4_096;
const WITNESS_BYTES_MAX = 12 + SIGNALS_MAX * WORD_BYTES;
/**
 * The router decodes a key without yielding, so we limit its compressed points. This many square roots take
 * about as long as three pairing checks.
 */
const COMPRESSED_POINTS_MAX = 128;
/** The public wires are the constant 1, the public inputs, and one hash per commitment. */
const PUBLIC_WIRES_MAX = 1 + SIGNALS_MAX + COMMITMENTS_MAX;
/**
 * The size of the precomputed Miller loop lines in a PLONK key. We skip them, because they can be derived
 * from its two G2 points.
 */
const LINES_BYTES = 2 * 2 * 66 * 4 * WORD_BYTES;
/** How many evaluations every proof claims: the linearized polynomial, l, r, o, s1 and s2. */
export const PLONK_VALUES = 6;

/** Creates a decoder for a binary key, which a definition supplies as 0x-prefixed hex. */
export function keyDecoder(text: string): Decoder {
  return new Decoder(readBytes(text, "the key", KEY_BYTES_MAX), "the key", COMPRESSED_POINTS_MAX);
}

/** Decodes a binary proof of the form `{"proof": "0x…"}`. Any other value is returned unchanged. */
export function* decodedProof(proof: unknown, read: (from: Decoder) => Fields): Steps<unknown> {
  if (!isObject(proof) || !("proof" in proof)) return proof;
  strictFields(proof, "the proof", ["proof"]);
  const bytes = readBytes(proof.proof, "proof", PROOF_BYTES_MAX);
  return yield* afterYield(() => read(new Decoder(bytes, "the proof")));
}

/**
 * Tells PLONK key files from Groth16 ones. A PLONK key starts with a small integer, while a Groth16 key
 * starts with a point.
 */
export function isPlonkKey(bytes: Uint8Array): boolean {
  return bytes.subarray(0, 4).every((byte) => byte === 0);
}

export function groth16Key(from: Decoder): Fields {
  const [Alpha, , Beta, Gamma, , Delta] = [from.g1(), from.g1(), from.g2(), from.g2(), from.g1(), from.g2()];
  const key = { G1: { Alpha, K: from.list(PUBLIC_WIRES_MAX, () => from.g1()) }, G2: { Beta, Gamma, Delta } };
  // Files from gnark versions before 0.9 end here.
  if (from.remaining === 0) return key;
  const PublicAndCommitmentCommitted = from.list(COMMITMENTS_MAX, () =>
    from.list(PUBLIC_WIRES_MAX, () => from.integer(8)),
  );
  // gnark 0.10 and earlier write a single commitment key, without a length prefix.
  const commitmentKeys =
    from.remaining % WORD_BYTES === 0
      ? { CommitmentKey: { G: from.g2(), GRootSigmaNeg: from.g2() } }
      : { CommitmentKeys: from.list(COMMITMENTS_MAX, () => ({ G: from.g2(), GSigmaNeg: from.g2() })) };
  from.end();
  return { ...key, PublicAndCommitmentCommitted, ...commitmentKeys };
}

/**
 * Decodes a Groth16 proof. This also accepts the output of `MarshalSolidity`, which differs in two ways: the
 * commitment list has no length prefix, and a proof without commitments omits both the list and its proof of
 * knowledge.
 */
export function groth16Proof(from: Decoder): Fields {
  const proof = { Ar: from.g1(), Bs: from.g2(), Krs: from.g1() };
  if (from.remaining === 0) return proof;
  const Commitments =
    from.remaining % WORD_BYTES === 0
      ? Array.from({ length: from.remaining / (2 * WORD_BYTES) - 1 }, () => from.g1())
      : from.list(COMMITMENTS_MAX, () => from.g1());
  const CommitmentPok = from.g1();
  from.end();
  return { ...proof, Commitments, CommitmentPok };
}

export function plonkKey(from: Decoder): Fields {
  let Size = from.integer(8);
  // Newer files start with 0, followed by a format version.
  if (Size === 0) {
    const version = from.integer(8);
    if (version !== 1)
      throw from.refusal(`it uses format version ${version}, but only version 1 is supported`);
    Size = from.integer(8);
  }
  const key = {
    Size,
    SizeInv: from.scalar(),
    Generator: from.scalar(),
    NbPublicVariables: from.integer(8),
    CosetShift: from.scalar(),
    S: [from.g1(), from.g1(), from.g1()],
    Ql: from.g1(),
    Qr: from.g1(),
    Qm: from.g1(),
    Qo: from.g1(),
    Qk: from.g1(),
    Qcp: from.list(COMMITMENTS_MAX, () => from.g1()),
    Kzg: { G1: from.g1(), G2: [from.g2(), from.g2()] },
  };
  if (from.remaining < LINES_BYTES)
    throw from.refusal(
      "it is truncated, or comes from gnark before 0.10, which used a different PLONK protocol",
    );
  from.take(LINES_BYTES);
  const CommitmentConstraintIndexes = from.list(COMMITMENTS_MAX, () => from.integer(8));
  from.end();
  return { ...key, CommitmentConstraintIndexes };
}

export function plonkProof(from: Decoder): Fields {
  // A valid file has two four-byte list lengths, so its size is never a multiple of the word size.
  if (from.remaining % WORD_BYTES === 0)
    throw from.refusal("its list lengths are missing. Write it with WriteTo instead of MarshalSolidity");
  const proof = {
    LRO: [from.g1(), from.g1(), from.g1()],
    Z: from.g1(),
    H: [from.g1(), from.g1(), from.g1()],
    BatchedProof: {
      H: from.g1(),
      ClaimedValues: from.list(PLONK_VALUES + COMMITMENTS_MAX, () => from.scalar()),
    },
    ZShiftedOpening: { H: from.g1(), ClaimedValue: from.scalar() },
    Bsb22Commitments: from.list(COMMITMENTS_MAX, () => from.g1()),
  };
  from.end();
  return proof;
}

/** Decodes the signals from a binary public witness, given as 0x-prefixed hex. */
export function publicWitness(text: string): string[] {
  const from = new Decoder(readBytes(text, "the public witness", WITNESS_BYTES_MAX), "the public witness");
  const [publicCount, secretCount] = [from.integer(4), from.integer(4)];
  if (secretCount > 0)
    throw new Malformed("the witness contains secret values: write the one that `Public()` returns");
  const signals = from.list(SIGNALS_MAX, () => from.scalar());
  if (signals.length !== publicCount) throw from.refusal("its two length fields disagree");
  from.end();
  return signals;
}
