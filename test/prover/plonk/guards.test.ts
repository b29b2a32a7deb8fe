// Tests how PLONK proving handles wrong witnesses, corrupt keys and its memory reservation.

import { existsSync, readdirSync, readlinkSync } from "node:fs";
import { expect, test } from "vitest";
import { readProvingKey, readWitness } from "../../../prover/files/binary-files.ts";
import { loadPlonkKey } from "../../../prover/plonk/key.ts";
import { proveBuiltIn } from "../../../prover/runtime/checked.ts";
import { Helpers } from "../../../prover/runtime/helpers.ts";
import { handleJob } from "../../../worker-sim/prover/thread/main.ts";
import { HEADER } from "./circuits.ts";
import {
  changed,
  flip,
  inThisThread,
  jobWith,
  make,
  measureMemory,
  type SectionOf,
  small,
  swap,
  withWrongWitness,
} from "./small-circuit.ts";

test("the built-in prover returns nothing for a wrong witness", async () => {
  const key = await loadPlonkKey(small.zkey, await readProvingKey(small.zkey));
  const witness = await readWitness(withWrongWitness(small).task_files?.witness ?? "", 0);
  const { link, end } = new Helpers(1).begin();
  expect(await proveBuiltIn(key, witness, link).finally(end)).toBeUndefined();
});

test("snarkjs's crash on a wrong witness without public signals is blamed on the task", async () => {
  const circuit = await make({ gates: 6, publics: 0 }, 3);
  const fallback = await inThisThread(withWrongWitness(circuit), true);
  expect(fallback).toMatchObject({ type: "failed", code: "no-proof" });
});

test.skipIf(process.platform !== "linux")("snarkjs leaves no file open after a wrong witness", async () => {
  const circuit = await make({ gates: 6, publics: 1 }, 5);
  expect(await inThisThread(withWrongWitness(circuit))).toMatchObject({ type: "failed", code: "no-proof" });
  const links = readdirSync("/proc/self/fd").map((descriptor) => `/proc/self/fd/${descriptor}`);
  const paths = links.filter((link) => existsSync(link)).map((link) => readlinkSync(link));
  expect(paths.filter((path) => path.includes(circuit.job.circuit))).toEqual([]);
});

test("an invalid proof from snarkjs doesn't leave its thread", async () => {
  const zkey = changed((section) => swap(section("powers"), 64, 64));
  expect(await inThisThread(jobWith(zkey))).toMatchObject({ type: "failed", code: "no-proof" });
});

test.each<[string, (section: SectionOf) => unknown, string]>([
  ["more public signals than gates", (s) => s("header").writeUInt32LE(7, HEADER.publics), "impossible sizes"],
  ["too few signals", (s) => s("header").writeUInt32LE(3, HEADER.signals), "impossible sizes"],
  ["more gates than its domain", (s) => s("header").writeUInt32LE(9, HEADER.gates), "impossible sizes"],
  ["a domain of 12", (s) => s("header").writeUInt32LE(12, HEADER.domain), "impossible sizes"],
  ["a huge domain", (s) => s("header").writeUInt32LE(2 ** 31, HEADER.domain), "section Qm has 1280 bytes"],
  ["another number of gates", (s) => s("header").writeUInt32LE(7, HEADER.gates), "section A has 24 bytes"],
  [
    "another number of additions",
    (s) => s("header").writeUInt32LE(3, HEADER.additions),
    "section additions has",
  ],
  [
    "another number of public signals",
    (s) => s("header").writeUInt32LE(2, HEADER.publics),
    "section lagrange has",
  ],
  [
    "an addition of its own result",
    (s) => s("additions").writeUInt32LE(13, 72 + 4),
    "addition 1 has an index",
  ],
  ["a wire outside the signals", (s) => s("C").writeUInt32LE(14, 20), "gate 5 of its section C has an index"],
  ["a changed selector", (s) => flip(s("Qc"), 255), "coefficients in its section Qc"],
  ["a changed permutation", (s) => flip(s("sigma"), 2 * 1_280), "coefficients in its section sigma"],
  ["a point off the curve", (s) => flip(s("powers"), 13 * 64), "point 13 of its section powers is not on"],
  ["an erased point", (s) => s("powers").fill(0, 64, 128), "a point of its section powers is zero"],
  ["a commitment off the curve", (s) => flip(s("header"), HEADER.Qm), "Qm is not on the curve"],
  ["overlapping cosets", (s) => s("header").fill(0, HEADER.k1, HEADER.k1 + 32), "distinct cosets"],
])("a key with %s is reported as corrupt", async (_, change, message) => {
  expect(await handleJob({ ...jobWith(changed(change)), operation: "load-key" })).toMatchObject({
    type: "failed",
    code: "key-mismatch",
    message: expect.stringMatching(new RegExp(`is damaged: .*${message}`)),
  });
});

test("the memory reservation covers what a small proof allocates", async () => {
  const { demand, proofBytes } = await measureMemory(await make({ gates: 512, publics: 1 }, 4));
  expect(proofBytes).toBeLessThanOrEqual(demand.bytes);
});
