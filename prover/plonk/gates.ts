// Checks a witness against the gates of a PLONK or FFLONK key. The check must distinguish a wrong witness
// from a faulty prover, so it doesn't share any field arithmetic with the provers.

import { createHash, type Hash } from "node:crypto";
import { invert } from "@noble/curves/abstract/modular.js";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import {
  ELEMENT_BYTES,
  PLONK_SECTION,
  type ProvingKey,
  type Sections,
  type Witness,
  withSections,
} from "../files/binary-files.ts";

const { Qm, Ql, Qr, Qo, Qc } = PLONK_SECTION;
/** The section IDs of qm, ql, qr, qo and qc. An FFLONK key stores the first three in a different order. */
const SELECTORS = { plonk: [Qm, Ql, Qr, Qo, Qc], fflonk: [Qr, Qm, Ql, Qo, Qc] };
/** The size of an addition record, which consists of two signal indexes and two factors. */
const ADDITION_BYTES = 8 + 2 * ELEMENT_BYTES;
/**
 * The byte distance between a selector's values at consecutive gates. The key stores a selector's evaluations
 * after its coefficients, and only every fourth evaluation is at a gate.
 */
const GATE_BYTES = 4 * ELEMENT_BYTES;
const GATES_PER_READ = 256;

const elementAt = (bytes: Uint8Array, at: number): bigint =>
  bytesToNumberLE(bytes.subarray(at, at + ELEMENT_BYTES));

async function read(sections: Sections, id: number, at = 0, length = sections.length(id)): Promise<Buffer> {
  const bytes = Buffer.alloc(length);
  await sections.fill(id, at, bytes);
  return bytes;
}

/**
 * Returns a function that looks up a signal by the index stored at `at`. The key's additions define the
 * signals after the witness.
 */
async function readSignals(key: Sections, { file, order, witness_size }: Witness) {
  const elements =
    typeof file === "string"
      ? await withSections(file, "wtns", (sections) => read(sections, 2))
      : file.subarray(-witness_size * ELEMENT_BYTES);
  // Signal 0 counts as 0, as in wires.ts.
  const signals = Array.from({ length: witness_size }, (_, i) =>
    i === 0 ? 0n : elementAt(elements, i * ELEMENT_BYTES),
  );
  const signalAt = (indexes: Buffer, at: number): bigint => signals[indexes.readUInt32LE(at)] ?? 0n;
  const additions = await read(key, PLONK_SECTION.additions);
  const fromMontgomery = invert(1n << 256n, order);
  for (let at = 0; at < additions.length; at += ADDITION_BYTES) {
    const term = (k: number) =>
      signalAt(additions, at + 4 * k) * elementAt(additions, at + 8 + k * ELEMENT_BYTES);
    signals.push(((term(0) + term(1)) * fromMontgomery) % order);
  }
  return signalAt;
}

/**
 * Returns a hash of the gates that the witness violates and of their values, or undefined if it satisfies
 * them all. The copy constraints need no check, because all copies of a signal are read from one place.
 * @throws {BadFile}
 */
export function violatedGates(
  path: string,
  { domain, order, verifying_key: { protocol, nPublic } }: ProvingKey,
  witness: Witness,
): Promise<string | undefined> {
  return withSections(path, "zkey", async (sections) => {
    const signalAt = await readSignals(sections, witness);
    const wires: Buffer[] = [];
    for (const name of ["A", "B", "C"] as const) wires.push(await read(sections, PLONK_SECTION[name]));
    const gates = sections.length(PLONK_SECTION.A) / 4;
    let violations: Hash | undefined;
    // Skip the first `nPublic` gates. They only copy the public signals, so every witness satisfies them.
    for (let first = nPublic; first < gates; first += GATES_PER_READ) {
      const count = Math.min(GATES_PER_READ, gates - first);
      const selectors: Buffer[] = [];
      for (const id of SELECTORS[protocol === "fflonk" ? "fflonk" : "plonk"])
        selectors.push(
          await read(sections, id, domain * ELEMENT_BYTES + first * GATE_BYTES, count * GATE_BYTES),
        );
      for (let i = 0; i < count; i++) {
        const [a = 0n, b = 0n, c = 0n] = wires.map((wire) => signalAt(wire, 4 * (first + i)));
        const [qm = 0n, ql = 0n, qr = 0n, qo = 0n, qc = 0n] = selectors.map((selector) =>
          elementAt(selector, i * GATE_BYTES),
        );
        // The selectors' Montgomery factor doesn't change whether the sum is 0.
        const value = (qm * a * b + ql * a + qr * b + qo * c + qc) % order;
        if (value !== 0n) violations = (violations ?? createHash("sha256")).update(`${first + i} ${value}\n`);
      }
    }
    return violations?.digest("hex");
  });
}
