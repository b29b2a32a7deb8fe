// Loads a snarkjs PLONK key into shared memory, validating every index, polynomial and point that it reads.
// binary-files.ts has already checked the header and the section sizes.
//
// The file stores each polynomial as n coefficients followed by 4n evaluations. We read only the
// coefficients, because our prover evaluates at different points. We also skip the Lagrange polynomials, of
// which the file has one per public signal.

import { bytesToNumberLE } from "@noble/curves/utils.js";
import { bytesOf, range, SCALAR_WORDS, unpack } from "../common/limbs.ts";
import { type Bases, sharedArray } from "../common/msm.ts";
import { readBases } from "../common/reading.ts";
import {
  BadFile,
  ELEMENT_BYTES,
  PLONK_POLYNOMIAL_ELEMENTS,
  PLONK_SECTION,
  type ProvingKey,
  type Sections,
  withSections,
} from "../files/binary-files.ts";
import { createDomain, type Domain } from "./fft.ts";
import {
  addToElement,
  type Column,
  type Cosets,
  cellOf,
  columnDoubles,
  convert,
  emptyColumn,
  evaluateAtGates,
  evaluateOnCosets,
  interpolate,
} from "./polynomials.ts";
import { VECTOR_DOUBLES, type Workspace } from "./workspace.ts";

/** One value for each of the wires a, b and c. */
export type ByWire<Value> = readonly [Value, Value, Value];

/** The size of an addition record in words: two signal indexes, followed by their two factors. */
export const ADDITION_WORDS = 2 + 2 * SCALAR_WORDS;

export interface PlonkKey {
  readonly header: ProvingKey;
  /**
   * Each addition defines one more signal after those of the witness, as a linear combination of two earlier
   * signals.
   */
  readonly additions: Uint32Array;
  /** For each wire, the index of its signal in each gate. */
  readonly wires: ByWire<Uint32Array>;
  /** The coefficients of qM, qL, qR, qO and qC. */
  readonly selectors: readonly [Column, Column, Column, Column, Column];
  /**
   * The values of qM, qL, qR and qO on the cosets. qC is omitted, because the quotient uses its coefficients
   * directly.
   */
  readonly selector_cosets: readonly [Cosets, Cosets, Cosets, Cosets];
  /** The coefficients of the permutation's polynomials Sσ1, Sσ2 and Sσ3. */
  readonly sigmas: ByWire<Column>;
  readonly sigmas_at_gates: ByWire<Column>;
  readonly sigma_cosets: ByWire<Cosets>;
  /** L1, which is 1 at the first gate and 0 at all others. */
  readonly first_lagrange: Cosets;
  /** The powers of the trusted setup's secret in G1, which are used to commit to all polynomials. */
  readonly bases: { readonly powers: Bases };
}

export const byWire = <Value>(value: (wire: 0 | 1 | 2) => Value): ByWire<Value> => [
  value(0),
  value(1),
  value(2),
];

export async function readWords(sections: Sections, id: number): Promise<Uint32Array> {
  const words = sharedArray(Uint32Array, sections.length(id) / 4);
  await sections.fill(id, 0, bytesOf(words));
  return words;
}

async function readAdditions(sections: Sections, witnessSize: number): Promise<Uint32Array> {
  const words = await readWords(sections, PLONK_SECTION.additions);
  for (let at = 0, i = 0; at < words.length; at += ADDITION_WORDS, i++) {
    if (Math.max(words[at] ?? 0, words[at + 1] ?? 0) >= witnessSize + i)
      throw new BadFile(`is damaged: its addition ${i} has an index that is too large`);
  }
  return words;
}

async function readWire(sections: Sections, name: "A" | "B" | "C", signals: number): Promise<Uint32Array> {
  const indexes = await readWords(sections, PLONK_SECTION[name]);
  const gate = indexes.findIndex((signal) => signal >= signals);
  if (gate >= 0)
    throw new BadFile(`is damaged: gate ${gate} of its section ${name} has an index that is too large`);
  return indexes;
}

/**
 * Checks that n coefficients add up to the element after them, which is the polynomial's value at 1. This
 * serves as a checksum. It avoids our own field arithmetic, so that a bug there isn't reported as a damaged
 * key. The word sums are exact for up to 2^21 coefficients.
 */
function hasRightSum({ Fr }: Workspace, words: Uint32Array, n: number): boolean {
  const sums = new Float64Array(SCALAR_WORDS);
  for (let i = 0; i < n * SCALAR_WORDS; i++)
    sums[i % SCALAR_WORDS] = (sums[i % SCALAR_WORDS] ?? 0) + (words[i] ?? 0);
  const sum = range(SCALAR_WORDS).reduce((total, i) => total + (BigInt(sums[i] ?? 0) << BigInt(32 * i)), 0n);
  return Fr.create(sum - bytesToNumberLE(bytesOf(words, n * SCALAR_WORDS, SCALAR_WORDS))) === 0n;
}

const sharedColumn = (n: number): Column => sharedArray(Float64Array, columnDoubles(n));

async function readPolynomial(
  sections: Sections,
  { workspace, n }: Domain,
  name: keyof typeof PLONK_SECTION,
  position = 0,
): Promise<Column> {
  const words = new Uint32Array((n + 1) * SCALAR_WORDS);
  const offset = position * PLONK_POLYNOMIAL_ELEMENTS * n * ELEMENT_BYTES;
  await sections.fill(PLONK_SECTION[name], offset, bytesOf(words));
  if (!hasRightSum(workspace, words, n))
    throw new BadFile(`is damaged: the coefficients in its section ${name} do not match its evaluations`);
  const column = sharedColumn(n);
  for (let i = 0; i < n; i++) unpack(column, cellOf(column, i), words, i * SCALAR_WORDS);
  convert(workspace, column, workspace.from_file);
  return column;
}

async function readPowers(sections: Sections, { workspace: { curve }, n }: Domain): Promise<Bases> {
  const powers = await readBases(sections, curve, { name: "powers", id: PLONK_SECTION.powers, degree: 1 });
  if (powers.indexes.length < n + 6) throw new BadFile("is damaged: a point of its section powers is zero");
  return powers;
}

function firstLagrange(domain: Domain): Column {
  const [values, coefficients] = [emptyColumn(domain.n), emptyColumn(domain.n)];
  addToElement(domain.workspace, values, 0, 1n);
  interpolate(domain, [values], [coefficients]);
  return coefficients;
}

/** Reads a PLONK zkey into shared memory. Throws `BadFile` if the file is damaged. */
export function loadPlonkKey(path: string, header: ProvingKey): Promise<PlonkKey> {
  const { domain: n, witness_size } = header;
  return withSections(path, "zkey", async (sections) => {
    const additions = await readAdditions(sections, witness_size);
    const signals = witness_size + additions.length / ADDITION_WORDS;
    const wire = (name: "A" | "B" | "C") => readWire(sections, name, signals);
    const wires = [await wire("A"), await wire("B"), await wire("C")] as const;
    const domain = createDomain(header.verifying_key.curve, n);
    const read = (name: keyof typeof PLONK_SECTION, position = 0) =>
      readPolynomial(sections, domain, name, position);
    const [qm, ql, qr, qo] = [await read("Qm"), await read("Ql"), await read("Qr"), await read("Qo")];
    const selectors = [qm, ql, qr, qo, await read("Qc")] as const;
    const sigmas = [await read("sigma", 0), await read("sigma", 1), await read("sigma", 2)] as const;
    const powers = await readPowers(sections, domain);

    function onCosets(polynomial: Column): Cosets {
      const cosets = sharedArray(Float64Array, n * VECTOR_DOUBLES);
      evaluateOnCosets(domain, polynomial, cosets);
      return cosets;
    }
    const sigmasAtGates = byWire(() => sharedColumn(n));
    evaluateAtGates(domain, sigmas, sigmasAtGates);
    return {
      header,
      additions,
      wires,
      selectors,
      selector_cosets: [onCosets(qm), onCosets(ql), onCosets(qr), onCosets(qo)],
      sigmas,
      sigmas_at_gates: sigmasAtGates,
      sigma_cosets: byWire((k) => onCosets(sigmas[k])),
      first_lagrange: onCosets(firstLagrange(domain)),
      bases: { powers },
    };
  });
}
