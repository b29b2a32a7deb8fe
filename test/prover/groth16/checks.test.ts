// Tests how the proving threads blind and verify the built-in prover's proofs, and how they handle corrupt
// keys.

import { copyFileSync } from "node:fs";
import { bls12_381 } from "@noble/curves/bls12-381.js";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadChecked, proveBuiltIn } from "../../../prover/runtime/checked.ts";
import { Helpers } from "../../../prover/runtime/helpers.ts";
import { keyVerifier } from "../../../src/proofs/systems/circom/protocol.ts";
import { groth16 } from "../../../src/proofs/systems/groth16/protocol.ts";
import { runToCompletion } from "../../../src/proofs/verification/steps.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { witnessOf } from "../../../worker-sim/prover/thread/job-witness.ts";
import { CIRCUITS, circuitFiles, recorded } from "../../circuits/index.ts";
import { changedKey, type SectionOf } from "./changed-keys.ts";

const faults: string[] = [];
const threads = startThreads(1, 1, { spareBytes: () => 0, onFault: (circuit) => faults.push(circuit) });
afterAll(() => threads.close());

const files = circuitFiles("mul");
const job = { circuit: "mul", task_id: "task", input: CIRCUITS.mul.input, files };

test("two proofs of the same input are both valid, and differ in all three points", async () => {
  const verify = keyVerifier(groth16, recorded("mul").verifying_key);
  const points = new Set<string>();
  for (const made of [await threads.run(job), await threads.run(job)]) {
    if (made.type !== "proved") expect.unreachable();
    expect(Object.keys(made).sort()).toEqual(["duration_ms", "proof", "public_inputs", "type"]);
    expect(runToCompletion(verify(made.proof, made.public_inputs))).toEqual({ valid: true });
    for (const name of ["pi_a", "pi_b", "pi_c"]) points.add(JSON.stringify(made.proof[name]));
  }
  expect([points.size, faults]).toEqual([6, []]);
});

test("an invalid witness fails as no-proof, with an error that doesn't reveal witness values", async () => {
  const error = await threads
    .run({ ...job, task_id: "wrong", files: { ...files, wasm: circuitFiles("mul2").wasm } })
    .catch((e) => e);
  expect(error).toMatchObject({ code: "no-proof", fault: "task", retryable: true });
  expect(error.message).toMatch(/^the witness does not satisfy the proving key of mul\. \D+$/);
  expect(faults).toEqual([]);
});

const flip = (bytes: Buffer, at: number) => bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);

/** Corrupts a key file in a way that is detected only when the built-in prover loads it. */
function damage(zkey: string): void {
  const damaged = changedKey(zkey, (section) => flip(section("H"), 200));
  copyFileSync(damaged, zkey);
}

test("a loaded key is evicted before snarkjs runs if there is no spare memory", async () => {
  const zkey = changedKey(files.zkey, () => {});
  const run = (wasm: string) => threads.run({ ...job, task_id: "beside", files: { zkey, wasm } });
  await run(files.wasm);
  damage(zkey);
  expect(await run(files.wasm)).toMatchObject({ type: "proved" });
  await expect(run(circuitFiles("mul2").wasm)).rejects.toMatchObject({ code: "no-proof" });
  await expect(run(files.wasm)).rejects.toMatchObject({ code: "key-mismatch" });
});

test("after the built-in prover fails with a key, all later proofs with that key use snarkjs", async () => {
  onTestFinished(() => void faults.splice(0));
  // Cache a broken key, in which the private signal's point is zeroed. The first proof still succeeds,
  // because that signal is 0.
  const zkey = changedKey(files.zkey, (section) => section("C").fill(0));
  const run = (s: number) =>
    threads.run({ ...job, task_id: "fault", input: { p: 2, s }, files: { ...files, zkey } });
  await run(0);
  copyFileSync(files.zkey, zkey);
  expect([await run(3), faults]).toMatchObject([{ type: "proved" }, ["mul"]]);
  damage(zkey);
  await expect(run(3)).rejects.toMatchObject({ code: "no-proof" });
});

test.each<[string, (section: SectionOf) => unknown, string]>([
  ["more public signals than signals", (s) => s("header").writeUInt32LE(2 ** 31, 76), "impossible sizes"],
  ["a domain of 0", (s) => s("header").writeUInt32LE(0, 80), "impossible sizes"],
  ["a domain of 3", (s) => s("header").writeUInt32LE(3, 80), "impossible sizes"],
  ["a huge domain", (s) => s("header").writeUInt32LE(2 ** 31, 80), "section H has 256 bytes"],
  ["a huge number of signals", (s) => s("header").writeUInt32LE(2 ** 32 - 1, 72), "section A has 256 bytes"],
  ["a huge number of terms", (s) => s("terms").writeUInt32LE(2 ** 32 - 1), "section terms has"],
  ["a third side", (s) => s("terms").writeUInt32LE(2, 4), "term 0 of its constraints"],
  ["a constraint outside the domain", (s) => s("terms").writeUInt32LE(4, 8), "term 0 of its constraints"],
  ["a signal outside the witness", (s) => s("terms").writeUInt32LE(4, 56), "term 1 of its constraints"],
  ["a point off the curve", (s) => flip(s("H"), 200), "point 3 of its section H is not on the curve"],
  ["a point off the twist", (s) => flip(s("B"), 100), "point 0 of its section B is not on the curve"],
  ["a delta off the twist", (s) => flip(s("header"), 600), "vk_delta_2 is not on the curve"],
])("a key with %s is reported as corrupt", async (_, change, message) => {
  const running = threads.run({ ...job, files: { ...files, zkey: changedKey(files.zkey, change) } });
  await expect(running).rejects.toMatchObject({
    code: "key-mismatch",
    message: expect.stringContaining(message),
  });
});

describe("on BLS12-381", () => {
  const { Fp, Fp2 } = bls12_381.fields;
  const files = circuitFiles("mul", { protocol: "groth16", curve: "bls12381" });

  test.each([
    ["H", 300, "point 3 of its section H is not on the curve"],
    ["B", 150, "point 0 of its section B is not on the curve"],
  ] as const)(
    "a key with a changed point in section %s is reported as corrupt",
    async (name, at, message) => {
      const zkey = changedKey(files.zkey, (section) => flip(section(name), at));
      await expect(threads.run({ ...job, files: { ...files, zkey } })).rejects.toMatchObject({
        code: "key-mismatch",
        message: expect.stringContaining(message),
      });
    },
  );

  const R = Fp.create(1n << 384n);
  const numbersIn = (point: Buffer, count: number) =>
    Array.from({ length: count }, (_, i) => Fp.div(bytesToNumberLE(point.subarray(48 * i, 48 * (i + 1))), R));
  const write = (point: Buffer, numbers: readonly bigint[]) =>
    point.set(numbers.flatMap((number) => [...numberToBytesLE(Fp.mul(number, R), 48)]));

  /** Adds a point of order 3, which doesn't change any pairing. Only a subgroup check can notice it. */
  function leaveG1(point: Buffer): void {
    const [x1 = 0n, y1 = 0n] = numbersIn(point, 2);
    const slope = Fp.div(Fp.sub(y1, 2n), x1);
    const x = Fp.sub(Fp.sqr(slope), x1);
    write(point, [x, Fp.neg(Fp.add(Fp.mul(slope, x), 2n))]);
  }

  /** Writes the twist's point with x = 2, which isn't in G2. */
  function leaveG2(point: Buffer): void {
    const y = Fp2.sqrt({ c0: 12n, c1: 4n });
    write(point, [2n, 0n, y.c0, y.c1]);
  }

  test.each([
    ["C", leaveG1, 96],
    ["B", leaveG2, 192],
  ] as const)(
    "a point of section %s outside the subgroup never reaches a proof",
    async (name, leave, size) => {
      // The changed point's scalar must not be a multiple of 3.
      const witness = await witnessOf({ ...job, files, input: { p: 4, s: 4 } });
      const zkey = changedKey(files.zkey, (section) => {
        const points = Array.from({ length: section(name).length / size }, (_, i) =>
          section(name).subarray(size * i, size * (i + 1)),
        );
        leave(points.findLast((point) => point.some(Boolean)) ?? expect.unreachable());
      });
      const key = (await loadChecked(zkey, await readProvingKey(zkey))) ?? expect.unreachable();
      const { link, end } = new Helpers(1).begin();
      onTestFinished(end);
      expect(await proveBuiltIn(key, witness, link)).toBeUndefined();
    },
  );
});
