// Generates random circuits of a given shape from a seed, each with a witness and a PLONK key set up by
// snarkjs.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { numberToBytesLE } from "@noble/curves/utils.js";
import { plonk } from "snarkjs";
import { CURVES } from "../../../prover/common/curve-parameters.ts";
import { range } from "../../../prover/common/limbs.ts";
import {
  type CurveName,
  emptyWitness,
  PLONK_SECTION,
  WITNESS_HEAD_BYTES,
} from "../../../prover/files/binary-files.ts";
import type { ThreadJob } from "../../../worker-sim/prover/thread-job.ts";
import { appendEmptySection, fileOf, integers, trapdoorPowers } from "../../circuits/trapdoor-key.ts";
import { type Random, seeded } from "../../proofs/random.ts";

export interface Shape {
  readonly gates: number;
  readonly publics: number;
  /** The number of terms of each long sum. */
  readonly sums?: readonly number[];
  /** The number of signals that no gate uses. */
  readonly unused?: number;
  /** Chooses inputs and coefficients. By default, half of them are extreme values. */
  readonly element?: (random: Random, order: bigint) => bigint;
}

export interface Circuit {
  readonly zkey: string;
  readonly witness: string;
  readonly public_inputs: readonly string[];
  readonly job: ThreadJob;
}

/** Maps signals to their coefficients. */
type Sum = ReadonlyMap<number, bigint>;

const PRIVATE_INPUTS = 3;
/**
 * The maximum number of public signals that we pass to snarkjs's setup. It writes a Lagrange polynomial for
 * each one, which takes minutes and gigabytes when there are thousands.
 */
const WRITTEN_PUBLICS_MAX = 100;
const NOTHING: Sum = new Map();

const anyElement = (random: Random, order: bigint): bigint =>
  random.below(2) === 0 ? random.bigBelow(order) : random.pick([0n, 1n, order - 1n, order >> 1n]);

function constraintsOf(curve: CurveName, shape: Shape, random: Random) {
  const { Fr } = CURVES[curve];
  const { gates, publics, sums = [], unused = 0 } = shape;
  const element = () => (shape.element ?? anyElement)(random, Fr.ORDER);
  const values = [1n, ...range(publics + PRIVATE_INPUTS).map(element)];
  const constraints: (readonly Sum[])[] = [];
  const total = (sum: Sum) =>
    Fr.create([...sum].reduce((all, [i, factor]) => all + factor * (values[i] ?? 0n), 0n));
  const coefficient = () => element() || 1n;
  const newSignal = (value: bigint): Sum => new Map([[values.push(value) - 1, 1n]]);
  const affine = (): Sum =>
    new Map([
      [0, element()],
      [1 + random.below(values.length - 1), coefficient()],
    ]);
  let left = gates - publics;
  for (const terms of sums) {
    const sum: Sum = new Map(range(terms).map(() => [values.push(element()) - 1, coefficient()]));
    constraints.push([new Map([[0, 1n]]), sum, newSignal(total(sum))]);
    left -= terms - 1;
  }
  for (; left > 0; left--) {
    const [a, b] = [affine(), affine()];
    constraints.push([a, b, newSignal(Fr.mul(total(a), total(b)))]);
  }
  values.push(...range(unused).map(element));
  return { values, constraints };
}

function r1csOf(
  order: bigint,
  signals: number,
  publics: number,
  constraints: readonly (readonly Sum[])[],
): Buffer {
  const bytesOf = (sum: Sum) => [
    integers(sum.size),
    ...[...sum].flatMap(([signal, factor]) => [integers(signal), numberToBytesLE(factor, 32)]),
  ];
  const counts = integers(signals, 0, publics, 0, signals, 0, constraints.length);
  return fileOf("r1cs", [
    Buffer.concat([integers(32), numberToBytesLE(order, 32), counts]),
    Buffer.concat(constraints.flat().flatMap(bytesOf)),
    Buffer.alloc(8 * signals),
  ]);
}

/** The offsets of the counts in the header section of a key on BN254. */
export const HEADER = { signals: 72, publics: 76, domain: 80, additions: 84, gates: 88, k1: 92, Qm: 156 };
/** The size of the header section, which snarkjs writes at the end of the file. */
const HEADER_SECTION_BYTES = HEADER.Qm + 8 * 64 + 128;

/**
 * Patches a key so that its first `publics` signals are public. snarkjs can verify proofs with the patched
 * key, but can't generate them.
 */
function declarePublic(zkey: string, publics: number): void {
  const content = readFileSync(zkey);
  const header = content.subarray(-HEADER_SECTION_BYTES);
  header.writeUInt32LE(publics, HEADER.publics);
  writeFileSync(zkey, content);
  appendEmptySection(zkey, PLONK_SECTION.lagrange, 160 * publics * header.readUInt32LE(HEADER.domain));
}

/**
 * Returns a function that makes circuits of up to 2^`power` gates in `directory`. Call `startSnarkjs` first.
 */
export function circuitMaker(
  directory: string,
  power: number,
  curve: CurveName = "bn128",
): (shape: Shape, seed: number) => Promise<Circuit> {
  const [ptau, order] = [trapdoorPowers(power, curve), CURVES[curve].Fr.ORDER];
  return async (shape, seed) => {
    const { publics } = shape;
    const { values, constraints } = constraintsOf(curve, shape, seeded(seed));
    const circuit = crypto.randomUUID();
    const [zkey, witness] = [join(directory, `${circuit}.zkey`), join(directory, `${circuit}.wtns`)];
    if (publics <= WRITTEN_PUBLICS_MAX)
      await plonk.setup(r1csOf(order, values.length, publics, constraints), ptau, zkey);
    else {
      // Constraining a signal to 0 produces the same gate as making it public.
      const zeros = range(publics).map((i) => [NOTHING, NOTHING, new Map([[i + 1, 1n]])]);
      await plonk.setup(r1csOf(order, values.length, 0, [...zeros, ...constraints]), ptau, zkey);
      declarePublic(zkey, publics);
    }
    const content = emptyWitness({ order, witness_size: values.length });
    for (const [i, value] of values.entries())
      content.set(numberToBytesLE(value, 32), WITNESS_HEAD_BYTES + 32 * i);
    writeFileSync(witness, content);
    const job = { circuit, task_id: circuit, input: {}, files: { zkey }, task_files: { witness } };
    return { zkey, witness, job, public_inputs: values.slice(1, publics + 1).map(String) };
  };
}
