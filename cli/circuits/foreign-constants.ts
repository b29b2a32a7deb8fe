/**
 * Refuses a BLS12-381 circuit that contains circomlib 2's constants for BN254. That library compiles for any prime,
 * but in another field its constants define a different curve and hash function, which nobody has examined.
 */
import { grainGenConstants } from "@noble/curves/abstract/poseidon.js";
import { bls12_381 } from "@noble/curves/bls12-381.js";
import { bn254 } from "@noble/curves/bn254.js";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import { Problem } from "../../process/problem.ts";
import { ELEMENT_BYTES, withSections } from "../../prover/files/binary-files.ts";

const { Fr } = bls12_381.fields;
const CONSTRAINTS_SECTION = 2;
const READ_BYTES = 2 ** 20;
/** A wire's number and its coefficient. */
const TERM_BYTES = 4 + ELEMENT_BYTES;

/** Innocent circuits contain one of these, so only both together count. */
const BABY_JUBJUB = [168_700n, 168_696n];
/** Poseidon's numbers of partial rounds, for the widths 2 to 17. */
const PARTIAL_ROUNDS = [56, 57, 56, 60, 60, 63, 64, 63, 60, 66, 60, 65, 70, 60, 64, 68];

/** We need both the round constants and the matrices, because `--O2` can fold either into other values. */
function poseidonConstants(): readonly bigint[] {
  return PARTIAL_ROUNDS.flatMap((roundsPartial, index) => {
    const options = { Fp: bn254.fields.Fr, t: index + 2, roundsFull: 8, roundsPartial };
    const { roundConstants, mds } = grainGenConstants(options);
    return [...roundConstants, ...mds].flat();
  });
}

/** Returns those of `wanted` that are a coefficient in the `.r1cs` file, with either sign. */
async function coefficientsAmong(r1cs: string, wanted: readonly bigint[]): Promise<ReadonlySet<bigint>> {
  const signed = new Map(
    wanted.flatMap((value) => [value, Fr.neg(value)].map((form) => [form, value] as const)),
  );
  // Decoding every coefficient would take minutes for a large circuit, so we compare the lowest word first.
  const lowWords = new Set(signed.keys().map((form) => Number(BigInt.asIntN(32, form))));
  const found = new Set<bigint>();
  await withSections(r1cs, "r1cs", async ({ length, fill }) => {
    const buffer = Buffer.alloc(READ_BYTES);
    const end = length(CONSTRAINTS_SECTION);
    // The section is a series of linear combinations. Each has a count, followed by that many terms.
    let termsLeft = 0;
    for (let offset = 0; end - offset >= TERM_BYTES;) {
      const part = buffer.subarray(0, end - offset);
      await fill(CONSTRAINTS_SECTION, offset, part);
      let at = 0;
      while (part.length - at >= TERM_BYTES) {
        if (termsLeft === 0) {
          termsLeft = part.readUInt32LE(at);
          at += 4;
          continue;
        }
        if (lowWords.has(part.readInt32LE(at + 4))) {
          const value = signed.get(bytesToNumberLE(part.subarray(at + 4, at + TERM_BYTES)));
          if (value !== undefined) found.add(value);
        }
        termsLeft--;
        at += TERM_BYTES;
      }
      offset += at;
    }
  });
  return found;
}

/** @param r1cs The path of an `.r1cs` file for BLS12-381. */
export async function requireSoundConstants(r1cs: string): Promise<void> {
  const poseidon = poseidonConstants();
  const found = await coefficientsAmong(r1cs, [...BABY_JUBJUB, ...poseidon]);
  const unsafe = [
    ...(BABY_JUBJUB.every((value) => found.has(value)) ? ["Baby Jubjub"] : []),
    ...(poseidon.some((value) => found.has(value)) ? ["Poseidon"] : []),
  ];
  if (unsafe.length > 0)
    throw new Problem(
      `${r1cs} is compiled for BLS12-381, but contains circomlib 2's constants for ${unsafe.join(" and ")}, which are safe only on BN254. Rebuild it with circomlib 3 and circom 2.3, or with \`--prime bn128\`, and generate new keys.`,
    );
}
