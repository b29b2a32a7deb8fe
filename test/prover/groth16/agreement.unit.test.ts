// Checks that unblinded proofs match snarkjs's byte for byte. agreement.system.test.ts covers the larger
// keys.

import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { Buckets, groupOf } from "../../../prover/common/buckets.ts";
import { windowsOf } from "../../../prover/common/costs.ts";
import { CURVE_NAMES, CURVES, pointWords } from "../../../prover/common/curve-parameters.ts";
import { limbsOf, range } from "../../../prover/common/limbs.ts";
import { computeMsmPart } from "../../../prover/common/msm.ts";
import { planMsms } from "../../../prover/common/plan.ts";
import { jsonOfG1 } from "../../../prover/common/points.ts";
import { loadWitness } from "../../../prover/common/reading.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { Helpers } from "../../../prover/runtime/helpers.ts";
import { circuitFiles } from "../../circuits/index.ts";
import { NOBLE } from "../../circuits/trapdoor-key.ts";
import { seeded } from "../../proofs/random.ts";
import { expectAgreement, referenceProof, startSnarkjsWithoutBlinding, WITNESSES } from "./agreement.ts";
import { changedKey } from "./changed-keys.ts";
import { closeHelpers, startPausedProof, withPrecomputations } from "./on-threads.ts";

beforeAll(() => startSnarkjsWithoutBlinding(CURVE_NAMES));
afterAll(closeHelpers);

test("proofs match snarkjs for a key that uses several threads and has a 256-term constraint", () =>
  expectAgreement(circuitFiles("bits").zkey, [WITNESSES.random]));

test("proofs match snarkjs for a key with shuffled terms", () => {
  const zkey = changedKey(circuitFiles("bits").zkey, (section) => {
    const [terms, random] = [section("terms").subarray(4), seeded(1)];
    const termAt = (i: number) => terms.subarray(44 * i, 44 * (i + 1));
    for (const i of range(terms.length / 44)) {
      const [term, other] = [Buffer.from(termAt(i)), termAt(random.below(i + 1))];
      termAt(i).set(other);
      other.set(term);
    }
  });
  return expectAgreement(zkey, [WITNESSES.random]);
});

test("proofs match snarkjs when MSMs are split by point range across many threads", async () => {
  const { zkey } = circuitFiles("bits");
  const plain = await loadKey(zkey, await readProvingKey(zkey));
  const { file, expected } = await referenceProof(zkey, WITNESSES.edges, 1);
  const witness = await loadWitness(file, plain.header);
  for (const key of [plain, withPrecomputations(plain)]) {
    const { work, release, finish, end } = startPausedProof(new Helpers(1), key, witness, 100);
    onTestFinished(end);
    expect(planMsms(work.msms.operands, 100).some(({ points }) => points.first > 0)).toBe(true);
    release();
    expect(finish()).toBe(expected);
  }
});

describe.each(CURVE_NAMES)("on %s", (curve) => {
  const { Fp, Fr, format } = CURVES[curve];
  const { Point } = NOBLE[curve].G1;
  const keyOf = (name: "nopub" | "mul" | "shapes") => circuitFiles(name, { protocol: "groth16", curve }).zkey;
  const limbsIn = ({ x, y }: typeof Point.BASE) =>
    [x, y].flatMap((value) => limbsOf(Fp.mul(value, format.R), format.limbs));
  const jsonOf = ({ x, y }: typeof Point.BASE) => [x, y, 1n].map(String);

  test.each(["nopub", "mul", "shapes"] as const)(
    "proofs match snarkjs for %s, with every kind of witness",
    (name) => expectAgreement(keyOf(name)),
  );

  test.each([
    ["equal", [1]],
    ["opposite", [1, -1]],
    ["equal, opposite and at infinity", [1, 1, -1, 0, -1, 1, -1]],
    ["at infinity", [0]],
  ])("proofs match snarkjs for a key whose points are %s", (_, signs) => {
    const zkey = changedKey(keyOf("shapes"), (section) => {
      // Use the header's alpha (in G1) and beta (in G2) as valid points to fill the key with.
      const size = Fp.BYTES;
      const headerPoints = section("header").subarray(52 + size);
      const [g1, g2] = [headerPoints.subarray(0, 2 * size), headerPoints.subarray(4 * size, 8 * size)];
      for (const name of ["A", "B", "C", "H"] as const) {
        const [points, point] = [section(name), name === "B" ? g2 : g1];
        for (let at = 0; at < points.length; at += size) {
          const [sign = 0, offset] = [signs[Math.floor(at / point.length) % signs.length], at % point.length];
          const factor = BigInt(offset < point.length / 2 ? Math.abs(sign) : sign);
          points.set(
            numberToBytesLE(Fp.create(factor * bytesToNumberLE(point.subarray(offset, offset + size))), size),
            at,
          );
        }
      }
    });
    return expectAgreement(zkey, [WITNESSES.ones, WITNESSES["minus ones"], WITNESSES.edges]);
  });

  test("a single bucket correctly accumulates several batches of points", () => {
    const point = Float64Array.from(limbsIn(Point.BASE));
    const buckets = new Buckets(groupOf(curve, 1), 1);
    for (let done = 0; done < 15_000;) {
      const count = Math.min(buckets.room, 15_000 - done);
      for (const i of range(count)) buckets.inbox(count).set(point, i * point.length);
      buckets.addInbox(
        count,
        Int32Array.from(range(count), () => (done++ % 3 === 0 ? -1 : 1)),
        -1,
      );
    }
    const words = new Uint32Array(pointWords(curve, 1));
    buckets.group.write(buckets.sums()[0] ?? 0, words, 0);
    expect(jsonOfG1(words)).toEqual(jsonOf(Point.BASE.multiply(5_000n)));
  });

  test("an MSM handles negative and maximal scalars at every window width", () => {
    const values = [-1n, -(2n ** 40n) - 3n, -(Fr.ORDER - 5n), 7n, Fr.ORDER - 1n];
    const points = range(values.length).map((i) => Point.BASE.multiply(BigInt(11 + i)));
    const bases = {
      curve,
      degree: 1 as const,
      points: Float64Array.from(points.flatMap(limbsIn)),
      indexes: Uint32Array.from(range(values.length)),
    };
    const bytes = values.flatMap((value) => [...numberToBytesLE(BigInt.asUintN(256, value), 32)]);
    const scalars = new Uint32Array(Uint8Array.from(bytes).buffer);
    const sum = values.reduce((total, value, i) => total + value * BigInt(11 + i), 0n);
    const expected = jsonOf(Point.BASE.multiply(Fr.create(sum)));
    for (let width = 4; width <= 17; width++) {
      for (const isSparse of [false, true]) {
        const windows = { first: 0, end: windowsOf(curve, width) };
        const part = { width, windows, points: { first: 0, end: values.length }, is_sparse: isSparse };
        const { point } = computeMsmPart(bases, scalars, part);
        expect(jsonOfG1(point), `width ${width}`).toEqual(expected);
      }
    }
  });
});
