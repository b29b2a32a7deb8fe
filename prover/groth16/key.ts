// Loads a snarkjs Groth16 key into shared memory, validating every index and point. binary-files.ts has
// already checked the header and the section sizes. We skip section B1 (B in G1), because blinding.ts
// rerandomizes a finished proof, which doesn't require it.

import { bytesOf } from "../common/limbs.ts";
import type { Bases } from "../common/msm.ts";
import { readBases } from "../common/reading.ts";
import {
  BadFile,
  GROTH16_SECTION,
  type ProvingKey,
  type Sections,
  withSections,
} from "../files/binary-files.ts";
import { countRows, type RowCounts } from "./rows.ts";
import { groupByChunk, TERM_WORDS } from "./terms.ts";

/**
 * Each MSM is named after the zkey section with its points. Only B is in G2. The scalars of H are the values
 * of the quotient polynomial, and those of the other MSMs are the witness.
 */
type SectionName = "B" | "A" | "C" | "H";

/**
 * The points that derivation.ts computes. U and Q replace H, and K replaces C if the key's rows are shifted.
 */
export type DerivedBases = { readonly U: Bases; readonly Q: Bases; readonly K?: Bases };
export type MsmName = SectionName | keyof DerivedBases;

/**
 * The effective sizes (see `MsmSize`) of the two MSMs that compute the quotient from derived points. They
 * depend on the witness.
 */
export interface DomainSizes {
  readonly U: number;
  readonly Q: number;
}

export interface Groth16Key {
  readonly header: ProvingKey;
  /**
   * The nonzero entries of the constraint matrices A and B, in the layout of terms.ts. This is a bare buffer,
   * because V8 silently truncates a typed array's length to 32 bits when sending it to another thread.
   * limits.ts keeps all other arrays below 4 GiB.
   */
  readonly terms: SharedArrayBuffer;
  readonly rows: RowCounts;
  readonly bases: Readonly<Record<SectionName, Bases>> & Partial<DerivedBases>;
  /**
   * The average sizes in recent proofs. A proof with derived points plans its MSMs from these, because its
   * own sizes aren't known yet. They affect only speed.
   */
  readonly expected_sizes?: DomainSizes | undefined;
}

async function readTerms(
  sections: Sections,
  { domain, witness_size }: ProvingKey,
): Promise<SharedArrayBuffer> {
  // The section begins with the number of terms.
  const terms = new Uint32Array(new SharedArrayBuffer(sections.length(GROTH16_SECTION.terms) - 4));
  await sections.fill(GROTH16_SECTION.terms, 4, bytesOf(terms));
  for (let at = 0; at < terms.length; at += TERM_WORDS) {
    if ((terms[at] ?? 0) > 1 || (terms[at + 1] ?? 0) >= domain || (terms[at + 2] ?? 0) >= witness_size)
      throw new BadFile(
        `is damaged: term ${at / TERM_WORDS} of its constraints has an index that is too large`,
      );
  }
  groupByChunk(terms, domain);
  return terms.buffer;
}

/**
 * Reads a zkey's constraints and points into shared memory.
 *
 * @throws {BadFile} If the file is damaged.
 */
export function loadKey(path: string, header: ProvingKey): Promise<Groth16Key> {
  return withSections(path, "zkey", async (sections) => {
    const { curve, nPublic } = header.verifying_key;
    const readPoints = (name: SectionName, firstIndex = 0) =>
      readBases(
        sections,
        curve,
        { name, id: GROTH16_SECTION[name], degree: name === "B" ? 2 : 1 },
        firstIndex,
      );
    const terms = await readTerms(sections, header);
    return {
      header,
      terms,
      rows: countRows(new Uint32Array(terms), header.domain),
      bases: {
        B: await readPoints("B"),
        A: await readPoints("A"),
        C: await readPoints("C", nPublic + 1),
        H: await readPoints("H"),
      },
    };
  });
}
