// Compares the IFMA kernel with BigInt, noble and the WebAssembly. A CPU without IFMA interprets the kernel.

import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { groupOf } from "../../../prover/common/buckets.ts";
import { BATCH } from "../../../prover/common/curve.ts";
import { CURVE_NAMES, CURVES } from "../../../prover/common/curve-parameters.ts";
import { Field, type Product } from "../../../prover/common/field.ts";
import { instantiate } from "../../../prover/common/generator.ts";
import { ROUNDS_MAX } from "../../../prover/common/ifma/fft.ts";
import { IFMA_BYTES, IfmaField } from "../../../prover/common/ifma/field.ts";
import { loadProgram } from "../../../prover/common/ifma/loader.ts";
import { switchIfma } from "../../../prover/common/ifma/switch.ts";
import {
  type Format,
  LANES,
  laneAt,
  range,
  SCALAR_FORMAT,
  SCALAR_VECTOR_BYTES as V,
  writeVector,
} from "../../../prover/common/limbs.ts";
import { defineLineFft, LineFft } from "../../../prover/common/line-fft.ts";
import { loadWitness } from "../../../prover/common/reading.ts";
import { emptyWitness, readProvingKey, WITNESS_HEAD_BYTES } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { circuitFiles } from "../../circuits/index.ts";
import { seeded } from "../../proofs/random.ts";
import { testAdditions } from "../groth16/addition-cases.ts";
import { changedKey } from "../groth16/changed-keys.ts";
import { unblindedProof, withPrecomputations } from "../groth16/on-threads.ts";
import { CAN_RUN_IFMA } from "./interpreter.ts";

beforeEach(({ skip }) => {
  skip(!CAN_RUN_IFMA, "the IFMA kernel needs x64 Linux");
  switchIfma(true);
});
afterEach(() => switchIfma(false));

const modulo = (value: bigint, p: bigint) => ((value % p) + p) % p;

function readLane(doubles: Float64Array, vector: number, lane: number, { limbs }: Format): bigint {
  const parts = range(limbs).map(
    (i) => BigInt(doubles[laneAt(vector, lane) + LANES * i] ?? 0) << BigInt(44 * i),
  );
  return parts.reduce((sum, part) => sum + part);
}

describe.each(CURVE_NAMES)("on %s", (curve) => {
  const { Fp, Fr, format: baseFormat } = CURVES[curve];

  testAdditions(curve);

  test.for([
    { name: "base", Order: Fp, format: baseFormat },
    { name: "scalar", Order: Fr, format: SCALAR_FORMAT },
  ])("products in the $name field are exact for the largest values and limbs", ({ Order, format }) => {
    const p = Order.ORDER;
    const field = new IfmaField(p, format, 0);
    const [a, b, c, d, out] = range(5).map(() => field.reserve()) as [number, number, number, number, number];
    const [low, high] = [IFMA_BYTES, IFMA_BYTES + format.vectorBytes];
    const shapes: [Product[], number[]][] = [
      [[[a, b]], []],
      [[[a, a]], [c, d]],
    ];
    if (Order === Fp)
      shapes.push(
        [
          [
            [a, a],
            [b, b],
          ],
          [],
        ],
        [
          [
            [a, b],
            [c, d, -1],
          ],
          [a],
        ],
      );
    for (const [i, shape] of shapes.entries()) {
      field.generator.define(`multiply ${i}`, () => field.multiply(out, ...shape));
    }
    field.generator.define("reduce", (vector) => field.split(low, high, vector));
    const doubles = new Float64Array(IFMA_BYTES);
    const words = new BigInt64Array(doubles.buffer);
    const routine = loadProgram(field.compile(), doubles);
    const limbs = field.vectorBytes / 64;
    const random = seeded(limbs);
    const read = (vector: number, lane: number) =>
      range(limbs).reduce((sum, i) => sum + ((words[vector / 8 + 8 * i + lane] ?? 0n) << BigInt(52 * i)), 0n);
    /** Writes a value of weight 8, whose limbs borrow as much from each other as that allows. */
    function draw(vector: number, lane: number): void {
      let rest = random.pick([0n, 1n, -1n, p, 16n * p, -16n * p, random.bigBelow(32n * p) - 16n * p]);
      for (const i of range(limbs)) {
        const borrowed = random.pick([0n, 511n, -512n]) << 52n;
        const limb = i === limbs - 1 ? rest : BigInt.asUintN(52, rest) + borrowed;
        words[vector / 8 + 8 * i + lane] = limb;
        rest = (rest - limb) >> 52n;
      }
    }
    function expectReduced(vector: number, valueIn: (lane: number) => bigint): void {
      routine("reduce")(vector);
      for (const lane of range(8)) {
        const value = readLane(doubles, lane < LANES ? low : high, lane % LANES, format);
        expect([modulo(value, p), -p < value && value < p]).toEqual([modulo(valueIn(lane), p), true]);
      }
      const largest = Math.max(...doubles.subarray(low / 8, (high + format.vectorBytes) / 8).map(Math.abs));
      expect(largest).toBeLessThanOrEqual(2 ** 43);
    }
    const rInverse = Order.inv(Order.create(format.R));
    for (const _ of range(50)) {
      for (const vector of [a, b, c, d]) for (const lane of range(8)) draw(vector, lane);
      expectReduced(a, (lane) => read(a, lane));
      for (const [i, [products, subtrahends]] of shapes.entries()) {
        routine(`multiply ${i}`)();
        for (const lane of range(8)) {
          const sum = products.reduce(
            (sum, [x, y, sign = 1]) => sum + BigInt(sign) * read(+x, lane) * read(+y, lane),
            0n,
          );
          const product = subtrahends.reduce((sum, each) => sum + read(each, lane), read(out, lane));
          expect(modulo(product - sum * rInverse, p)).toBe(0n);
          expect(-p <= product && product <= 2n * p).toBe(true);
        }
      }
    }
  });

  test.for([
    { rounds: 3, vectors: 2 },
    { rounds: 4, vectors: 1 },
    { rounds: 6, vectors: 3 },
    { rounds: ROUNDS_MAX, vectors: 2 },
  ])(
    "an FFT of $rounds rounds on rows of $vectors vectors matches the WebAssembly",
    ({ rounds, vectors }) => {
      const field = new Field(Fr.ORDER, SCALAR_FORMAT);
      const length = vectors << rounds;
      const [scratch, twiddles, line] = [defineLineFft(field), field.reserve(5), field.reserve(length)];
      const instance = instantiate(field.compile(), IFMA_BYTES);
      const { doubles } = instance;
      const fft = new LineFft(curve, instance, scratch);
      const random = seeded(rounds);
      for (const i of range(5))
        writeVector(doubles, twiddles + i * V, () => random.pick([Fr.ORDER - 1n, random.bigBelow(Fr.ORDER)]));
      for (const i of range(length))
        writeVector(doubles, line + i * V, () => random.pick([1n, -1n]) * random.bigBelow(20n * Fr.ORDER));
      const before = doubles.slice(line / 8);
      function transform(): bigint[] {
        doubles.set(before, line / 8);
        fft.run(line, 1 << rounds, vectors * V, (round, block) => twiddles + ((round + block) % 5) * V);
        return range(LANES * length).map((i) =>
          Fr.create(readLane(doubles, line + (i >> 2) * V, i & 3, SCALAR_FORMAT)),
        );
      }
      const made = transform();
      switchIfma(false);
      expect(made.join()).toBe(transform().join());
    },
  );

  test.for(["intact", "damaged"])(
    "a proof with a key that is %s matches the WebAssembly's",
    async (state) => {
      const original = circuitFiles("shapes", { protocol: "groth16", curve }).zkey;
      // Damage that leaves the points on the curve passes the checks of the loader.
      const zkey = changedKey(original, (section) => {
        const [H, bytes] = [section("H"), 8 * baseFormat.words];
        if (state === "damaged") H.fill(Buffer.from(H.subarray(0, bytes))).fill(0, 0, 4 * bytes);
      });
      const key = await loadKey(zkey, await readProvingKey(zkey));
      const random = seeded(1);
      // Many equal scalars put equal and opposite points into the same buckets.
      const file = emptyWitness(key.header);
      for (let at = WITNESS_HEAD_BYTES; at < file.length; at += 32)
        for (const i of range(random.pick([0, 1, 32]))) file[at + i] = i === 0 ? 1 : random.below(256);
      const witness = await loadWitness(file, key.header);
      const proofs = [
        await unblindedProof(key, witness, 1),
        await unblindedProof(withPrecomputations(key), witness, 1),
      ];
      switchIfma(false);
      const expected = await unblindedProof(key, witness, 1);
      expect(proofs).toEqual([expected, expected]);
    },
  );
});

// This damages the memory, so it uses a program and a memory of its own.
test("no address or limb makes the code leave its memory", () => {
  const { Fp, format } = CURVES.bls12381;
  const field = new IfmaField(Fp.ORDER, format, 0);
  field.generator.define("run", (vectors, list, other) => {
    field.gather(vectors, list, 4);
    field.multiply(other, [[vectors, other]], [list]);
    field.scatter(vectors, list, 4);
  });
  const [GUARD, SIZE] = [2 ** 17, 2 ** 13];
  const all = new Float64Array(2 * GUARD + SIZE).fill(7);
  const memory = all.subarray(GUARD, GUARD + SIZE);
  const run = loadProgram(field.compile(), memory)("run");
  const integers = new Uint32Array(memory.buffer, memory.byteOffset, 2 * SIZE);
  const random = seeded(1);
  const address = () =>
    random.pick([0, 8 * SIZE - 1, 2 ** 31, 2 ** 32 - 1, random.below(9 * SIZE), random.below(2 ** 32)]);
  for (const _ of range(100)) {
    integers.set(range(integers.length).map(address));
    run(address(), address(), address());
  }
  expect([...new Set([...all.subarray(0, GUARD), ...all.subarray(GUARD + SIZE)])]).toEqual([7]);
});

test("points with damaged limbs don't disturb the next batch", () => {
  const group = groupOf("bls12381", 2);
  const random = seeded(1);
  const doublesEach = group.point_bytes / 8;
  function sums(limb: () => number): number[] {
    group.doubles.set(range(2 * BATCH * doublesEach).map(limb), group.cells / 8);
    for (const i of range(BATCH)) {
      const cell = group.cells + 2 * i * group.point_bytes;
      [group.firsts[i], group.seconds[i], group.signs[i]] = [cell, cell + group.point_bytes, 1];
    }
    group.addPairs(BATCH);
    return [...group.doubles.subarray(group.cells / 8, group.cells / 8 + 2 * BATCH * doublesEach)];
  }
  function valid(): number[] {
    const limbs = seeded(2);
    return sums(() => limbs.below(2 ** 28));
  }
  const expected = valid();
  sums(() => random.pick([Number.NaN, Infinity, -1e300, 2 ** 63, 0.5, 0]));
  expect(valid()).toEqual(expected);
});
