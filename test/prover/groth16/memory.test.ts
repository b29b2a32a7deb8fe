// Proves a random mix of tasks on real threads under a tight memory limit. This file checks the reservations,
// and bench/provers/memory.ts checks that they cover the process's actual usage.

import { readFileSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { CURVE_NAMES, pointWords } from "../../../prover/common/curve-parameters.ts";
import { DOMAIN_MAX, fits } from "../../../prover/common/limits.ts";
import { type CurveName, GROTH16_SECTION, readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { type Demand, installedMemory, Machine } from "../../../worker-sim/machine/admission-control.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { builtInFiles } from "../../../worker-sim/prover/files/built-in-files.ts";
import {
  affordableCores,
  curveBytes,
  estimateOf,
  fixedBytes,
} from "../../../worker-sim/prover/memory-estimate.ts";
import { CIRCUITS, circuitFiles } from "../../circuits/index.ts";
import { appendEmptySection } from "../../circuits/trapdoor-key.ts";
import { Random } from "../../raft/simulation/random.ts";
import { changedKey } from "./changed-keys.ts";

const BUILT_IN = { rapidsnark: false, built_in: true };
const THREADS = 3;
const mul = circuitFiles("mul");
const keyOn = (curve: CurveName) => circuitFiles("shapes", { protocol: "groth16", curve }).zkey;
const KINDS = [
  { files: mul, input: CIRCUITS.mul.input, end: "proved" },
  { files: circuitFiles("bits"), input: CIRCUITS.bits.input, end: "proved" },
  { files: builtInFiles("preimage"), input: { preimage: [1, 2], context: 3 }, end: "proved" },
  { files: { ...mul, wasm: circuitFiles("mul2").wasm }, input: CIRCUITS.mul.input, end: "no-proof" },
  { files: mul, input: { p: 2 }, end: "invalid-input" },
];

/** Sums the memory that the running proofs need, independently of `Machine`'s own accounting. */
function needed(running: Iterable<Demand>): number {
  const demands = [...running];
  const keys = new Map(demands.map(({ built_in }) => [built_in?.zkey, built_in?.key_bytes ?? 0]));
  return [...keys.values(), ...demands.map(({ bytes }) => bytes)].reduce((sum, bytes) => sum + bytes, 0);
}

test("a mix of keys, wrong witnesses and cancellations finishes without exceeding MEMORY_GB", async () => {
  const random = new Random(Number(process.env.SEED ?? 1));
  const kinds = await Promise.all(
    KINDS.map(async (kind) => {
      const { demand } = await estimateOf(kind.files, BUILT_IN);
      // Override the memory estimate for the snarkjs fallback, whose fixed overhead would dwarf these tiny
      // keys. Twice the built-in prover's memory is realistic for a large key.
      const fallbackBytes = 2 * needed([demand]);
      const builtIn = { ...(demand.built_in ?? expect.unreachable()), fallback_bytes: fallbackBytes };
      return { ...kind, demand: { ...demand, built_in: builtIn } };
    }),
  );
  // Choose a limit that lets the largest proof run alongside one small proof, but not alongside two.
  const sizes = kinds.map(({ demand }) => needed([demand]));
  const limit = Math.max(...sizes) + 1.5 * Math.min(...sizes);
  const machine = new Machine({ memory_gb: limit / 1e9 });
  const faults: string[] = [];
  const threads = startThreads(THREADS, 1, {
    spareBytes: () => machine.spare_bytes,
    onFault: (circuit) => faults.push(circuit),
  });
  onTestFinished(() => threads.close());
  const running = new Map<number, Demand>();
  const totals: number[] = [];
  const tasks = Array.from({ length: 40 }, (_, id) => ({
    id,
    ...(random.pick(kinds) ?? expect.unreachable()),
    cancel_after_ms: id % 10 === 0 ? random.pick([0, 5, 50]) : undefined,
  }));

  async function prove({ id, files, input, demand, cancel_after_ms }: (typeof tasks)[number]) {
    const abort = new AbortController();
    const hold = (now: Demand) => totals.push(needed(running.set(id, now).values()));
    const reservation = await machine.enter(demand, abort.signal);
    hold(demand);
    if (cancel_after_ms !== undefined) void sleep(cancel_after_ms).then(() => abort.abort());
    async function beforeSnarkjs(): Promise<void> {
      running.delete(id);
      await reservation.fallBack();
      hold({ bytes: demand.built_in?.fallback_bytes ?? Infinity });
    }
    try {
      const job = { circuit: "mix", task_id: String(id), input, files };
      return (await threads.run(job, abort.signal, beforeSnarkjs)).type;
    } finally {
      running.delete(id);
      reservation.leave();
    }
  }

  const queue = tasks.values();
  const slots = Array.from({ length: THREADS }, async () => {
    for (const task of queue) {
      const end = await prove(task).catch((error) =>
        error.name === "AbortError" ? "cancelled" : error.code,
      );
      expect(task.cancel_after_ms === undefined ? [task.end] : [task.end, "cancelled"]).toContain(end);
    }
  });
  await Promise.all(slots);
  expect(Math.max(...totals)).toBeLessThanOrEqual(limit);
  // Make sure that the run included fallbacks, and proofs that overlapped with the largest one.
  expect(totals.length).toBeGreaterThan(tasks.length);
  expect(Math.max(...totals)).toBeGreaterThan(Math.max(...sizes));
  expect([faults, machine.spare_bytes]).toEqual([[], machine.memory_bytes]);
});

test("a small container on a large host starts only as many helpers as fit in its memory", () => {
  expect(fixedBytes(2, affordableCores(1.6e9, 64))).toBeLessThan(0.8e9);
  expect([affordableCores(12.8e9, 16), affordableCores(1e6, 16)]).toEqual([16, 1]);
});

test("the snarkjs memory estimate is used for keys that the built-in prover won't handle", async () => {
  for (const [zkey, builtIn] of [
    [circuitFiles("mul", { protocol: "fflonk", curve: "bn128" }).zkey, true],
    [circuitFiles("mul", { protocol: "plonk", curve: "bn128" }).zkey, false],
    [mul.zkey, false],
  ] as const) {
    const { demand, warning } = await estimateOf({ zkey }, { rapidsnark: false, built_in: builtIn });
    expect([demand, warning]).toEqual([{ bytes: 4 * readFileSync(zkey).length }, undefined]);
  }
});

/**
 * Creates a sparse key file whose domain is too large. A second section H at the end overrides the original.
 */
function oversizedKey(curve: CurveName = "bn128"): string {
  const [domain, pointBytes] = [2 * DOMAIN_MAX, 4 * pointWords(curve, 1)];
  const zkey = changedKey(keyOn(curve), (section) =>
    section("header").writeUInt32LE(domain, 48 + pointBytes / 2),
  );
  appendEmptySection(zkey, GROTH16_SECTION.H, pointBytes * domain);
  return zkey;
}

test.each(["bn128", "bls12381"] as const)(
  "an oversized key on %s triggers a warning that suggests rapidsnark, unless the pool already has it",
  async (curve) => {
    const zkey = oversizedKey(curve);
    expect((await estimateOf({ zkey }, BUILT_IN)).warning).toMatch(
      /more than 2\^\d+ constraints.*rapidsnark/,
    );
    expect((await estimateOf({ zkey }, { ...BUILT_IN, rapidsnark: true })).warning).toBeUndefined();
  },
);

test("an oversized key on BLS12-381 reserves enough memory for snarkjs, in case rapidsnark is too old", async () => {
  const zkey = oversizedKey("bls12381");
  const { demand } = await estimateOf({ zkey }, { ...BUILT_IN, rapidsnark: true });
  expect(demand).toEqual({ bytes: 4 * statSync(zkey).size });
});

test.each([
  ["bn128", 22e6],
  ["bls12381", 14e6],
] as const)("a key on %s may have %i signals", async (curve, signals) => {
  const header = await readProvingKey(keyOn(curve));
  expect([signals, signals + 1].map((size) => fits({ ...header, witness_size: size }))).toEqual([
    true,
    false,
  ]);
});

test.each(CURVE_NAMES)("the reservation for a key on %s equals the size of its buffers", async (curve) => {
  const zkey = keyOn(curve);
  const { terms, bases, header } = await loadKey(zkey, await readProvingKey(zkey));
  const buffers = Object.values(bases).flatMap(({ points, indexes }) => [points.buffer, indexes.buffer]);
  const bytes = [terms, ...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0);
  // The estimate also counts the number of terms, and points in section C for the public signals.
  const unused = 4 + (header.verifying_key.nPublic + 1) * (bases.H.points.byteLength / header.domain + 4);
  expect((await estimateOf({ zkey }, BUILT_IN)).demand.built_in?.key_bytes).toBe(bytes + unused);
});

test("a pool sets memory aside for its threads once it has proved on both curves", async () => {
  const machine = new Machine({ memory_gb: 1 }, fixedBytes(2, 2), curveBytes(2, 2));
  const fixed: number[] = [];
  for (const curve of ["bls12381", "bls12381", "bn128", "bls12381", "bn128"] as const) {
    const { demand } = await estimateOf({ zkey: keyOn(curve) }, BUILT_IN);
    (await machine.enter(demand, new AbortController().signal)).leave();
    fixed.push((machine.memory_bytes - machine.spare_bytes) / 1e6);
  }
  expect(fixed).toEqual([390, 390, 490, 490, 490]);
});

test("a pool with little memory keeps most of its concurrency after proving on a second curve", async () => {
  // These are the limits of a 1 GiB container with CONCURRENCY=4.
  const machine = new Machine({ memory_gb: 0.859 }, fixedBytes(4, 4), curveBytes(4, 4));
  const demandOn = async (curve: CurveName) => (await estimateOf({ zkey: keyOn(curve) }, BUILT_IN)).demand;
  const [usual, other] = [await demandOn("bn128"), await demandOn("bls12381")];
  const demand = { ...usual, bytes: 40e6 };
  expect(machine.room(demand)).toBe(4);
  for (const small of [usual, other]) (await machine.enter(small, new AbortController().signal)).leave();
  expect(machine.room(demand)).toBe(3);
});

test("a proof that barely fits is still admitted after the pool has proved on the other curve", async () => {
  const machine = new Machine({}, fixedBytes(2, 2), curveBytes(2, 2));
  const demandOn = async (curve: CurveName) => (await estimateOf({ zkey: keyOn(curve) }, BUILT_IN)).demand;
  const [small, other] = [await demandOn("bn128"), await demandOn("bls12381")];
  const large = { ...small, bytes: installedMemory() - fixedBytes(2, 2) - (small.built_in?.key_bytes ?? 0) };
  for (const demand of [large, other]) (await machine.enter(demand, new AbortController().signal)).leave();
  await machine.enter(large, new AbortController().signal);
  expect(machine.room(other)).toBe(0);
  expect(() => machine.assertFits({ ...large, bytes: large.bytes + 1 })).toThrow("the pool itself 390 MB");
});
