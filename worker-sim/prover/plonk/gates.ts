// Checks a witness against the gates of a key without public signals, for which snarkjs cannot repeat a failed proof. The check tells a wrong
// witness from a fault of the built-in prover, so it uses none of that prover's field arithmetic.

import { bn254 } from "@noble/curves/bn254.js";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import { PLONK_SECTION, type ProvingKey, type Witness, withSections } from "../binary-files.ts";
import { range, WORDS } from "../common/limbs.ts";
import { bytesOf, loadWitness } from "../common/reading.ts";
import { ADDITION_WORDS, readWords } from "./key.ts";

const { Fr } = bn254.fields;
const FROM_MONTGOMERY = Fr.inv(Fr.create(1n << 256n));

const elementAt = (words: Uint32Array, at: number): bigint => bytesToNumberLE(bytesOf(words, at, WORDS));

/** The copy constraints need no check, because all copies of a signal are read from one place. @throws {BadFile} */
export async function satisfiesGates(
  path: string,
  { domain }: ProvingKey,
  witness: Witness,
): Promise<boolean> {
  const words = await loadWitness(witness.file, witness.witness_size);
  // Signal 0 counts as 0, as in wires.ts.
  const signals = range(witness.witness_size).map((i) => (i === 0 ? 0n : elementAt(words, i * WORDS)));
  const signalAt = (indexes: Uint32Array, at: number): bigint => signals[indexes[at] ?? 0] ?? 0n;
  return withSections(path, "zkey", async (sections) => {
    const read = (name: keyof typeof PLONK_SECTION) => readWords(sections, PLONK_SECTION[name]);
    const additions = await read("additions");
    for (let at = 0; at < additions.length; at += ADDITION_WORDS) {
      const term = (k: number) => signalAt(additions, at + k) * elementAt(additions, at + 2 + k * WORDS);
      signals.push(Fr.mul(term(0) + term(1), FROM_MONTGOMERY));
    }
    const [A, B, C] = [await read("A"), await read("B"), await read("C")];
    const selectors = [
      await read("Qm"),
      await read("Ql"),
      await read("Qr"),
      await read("Qo"),
      await read("Qc"),
    ];
    return A.every((_, gate) => {
      const [a, b, c] = [signalAt(A, gate), signalAt(B, gate), signalAt(C, gate)];
      // After the coefficients, every fourth value is that of a gate. The Montgomery factor does not change whether the sum is 0.
      const [qm = 0n, ql = 0n, qr = 0n, qo = 0n, qc = 0n] = selectors.map((selector) =>
        elementAt(selector, (domain + 4 * gate) * WORDS),
      );
      return Fr.create(qm * a * b + ql * a + qr * b + qo * c + qc) === 0n;
    });
  });
}
