// Tests that a thread reuses a proof's memory, and that no task ever sees the values of another.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { crc32 } from "node:zlib";
import { afterAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { collectNow, GARBAGE_AGE_MAX_MS, GARBAGE_BYTES_MAX } from "../../process/garbage-collection.ts";
import { loadCalculator } from "../../prover/calculator/calculator.ts";
import { reported, type WitnessPlan } from "../../prover/calculator/witness-plan.ts";
import {
  beginLoan,
  borrow,
  borrowBuffer,
  cancelLoan,
  giveBack,
  restorerOf,
} from "../../prover/common/reused-memory.ts";
import { HEAD_BYTES } from "../../prover/common/wasm-binary.ts";
import { recompile } from "../../prover/recompiler/recompile.ts";
import { readSignals } from "../../src/proofs/inputs/signal-input.ts";
import { RecompiledCalculators } from "../../worker-sim/prover/dispatch/recompiled-calculators.ts";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import { trapdoorKey } from "../circuits/trapdoor-key.ts";
import { seeded } from "../proofs/random.ts";
import { compileCircuit } from "./recompiler/differential.ts";

const directory = mkdtempSync(join(tmpdir(), "troika-reuse-"));
afterAll(() => rmSync(directory, { recursive: true }));

/** Borrows a buffer for one proof, and fills it. */
function prove(bytes: number, end: () => unknown = giveBack): SharedArrayBuffer {
  using _loan = beginLoan();
  const buffer = borrowBuffer(SharedArrayBuffer, bytes);
  expect(Buffer.from(buffer).equals(Buffer.alloc(bytes))).toBe(true);
  Buffer.from(buffer).fill(7);
  end();
  return buffer;
}

describe("a borrowed buffer", () => {
  beforeEach(collectNow);

  test("is wiped as soon as its proof ends, and serves later proofs of the same size", async () => {
    const [first, other] = [prove(10e6), prove(10e6 + 1)];
    expect(Buffer.from(first).equals(Buffer.alloc(10e6))).toBe(true);
    for (let i = 0; i < 5; i++) {
      await setImmediate();
      expect([prove(10e6) === first, prove(10e6 + 1) === other]).toEqual([true, true]);
    }
  });

  test("is lent only once at a time, and only to a proof that has a loan", () => {
    const first = prove(8);
    expect(borrowBuffer(SharedArrayBuffer, 8)).not.toBe(first);
    using _loan = beginLoan();
    expect(borrowBuffer(SharedArrayBuffer, 8)).toBe(first);
    expect(borrowBuffer(SharedArrayBuffer, 8)).not.toBe(first);
  });

  test.each([
    ["has failed", () => {}],
    ["has lost a helper", () => [cancelLoan(), giveBack()]],
  ])("isn't reused after its proof %s", (_, end) => {
    const first = prove(8, end);
    expect(giveBack()).toBe(false);
    expect(prove(8)).not.toBe(first);
  });

  test("is released once the thread's buffers exceed its allowance", async () => {
    const first = prove(GARBAGE_BYTES_MAX / 2);
    prove(GARBAGE_BYTES_MAX / 2 + 1_000);
    await setImmediate();
    expect(prove(GARBAGE_BYTES_MAX / 2) === first).toBe(false);
  });

  test("is released after a minute", () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const first = prove(8);
    vi.advanceTimersByTime(GARBAGE_AGE_MAX_MS);
    expect(prove(8)).not.toBe(first);
  });
});

describe("a borrowed calculator", () => {
  beforeEach(collectNow);

  /** Writes that many bytes of a memory of 20 MB, and returns the memory. */
  function calculate(kind: string, bytes: number, alsoBorrowed = 0): ArrayBuffer {
    using _loan = beginLoan();
    const memory = borrow(kind, () => new Uint8Array(4_096 * 5_000).fill(9, 0, 10).buffer, restorerOf);
    expect([...new Uint8Array(memory, 9, 2), Buffer.from(memory).includes(7)]).toEqual([9, 0, false]);
    Buffer.from(memory).fill(7, 0, bytes);
    borrowBuffer(ArrayBuffer, alsoBorrowed);
    giveBack();
    return memory;
  }

  test("counts the pages that any of its inputs has written", async () => {
    const first = calculate("first", 1e6);
    calculate("second", 1e6);
    expect(calculate("first", 20e6) === first).toBe(true);
    calculate("second", 20e6);
    await setImmediate();
    expect(calculate("first", 1e6) === first).toBe(false);
  });

  test("is no longer wiped once one of its proofs has exceeded the allowance", async () => {
    const isWiped = () => !Buffer.from(calculate("large", 20e6, 10e6)).includes(7);
    expect(isWiped()).toBe(true);
    await setImmediate();
    expect(isWiped()).toBe(false);
  });
});

const [SIGNALS, REJECTED] = [40, 13n];
/**
 * The circuit sets only the signals that the bits of `mask` select, and publishes their sum. Nothing constrains
 * the others, so a value that an earlier task left behind would appear in a valid proof.
 */
const leaky = (factor: number) => `pragma circom 2.1.0;
  template Leaky() {
    signal input secret, mask;
    signal output out;
    signal hidden[${SIGNALS}], squares[${SIGNALS}];
    var sum;
    for (var i = 0; i < ${SIGNALS}; i++) {
      if ((mask >> i) & 1) { hidden[i] <-- secret * (i + ${factor}); }
      squares[i] <== hidden[i] * hidden[i];
      sum += squares[i];
    }
    assert(secret != ${REJECTED});
    out <== sum;
  }
  component main = Leaky();`;

async function build(factor: number, curve: string) {
  const { wasm, r1cs } = compileCircuit(leaky(factor), curve);
  const files = { wasm: join(directory, `${factor}.wasm`), zkey: join(directory, `${factor}.zkey`) };
  writeFileSync(files.wasm, wasm);
  writeFileSync(files.zkey, trapdoorKey(r1cs));
  const original = (await loadCalculator(wasm, { original: true })) ?? expect.unreachable();
  return { circuit: `leaky-${factor}`, files, original, recompiled: recompile(wasm) };
}

test("the recompiler refuses a calculator with a global, which could outlast a task", () => {
  const { wasm } = compileCircuit(leaky(1));
  const globals = Buffer.of(6, 6, 1, 0x7f, 1, 0x41, 0, 0x0b);
  const changed = Buffer.concat([wasm.subarray(0, HEAD_BYTES), globals, wasm.subarray(HEAD_BYTES)]);
  expect(() => recompile(changed)).toThrow("unrecognized section");
});

test("a proving thread keeps its instance of a recompiled calculator", async () => {
  const [{ circuit, files, recompiled }, other] = [await build(1, "bn128"), await build(2, "bn128")];
  const events: string[] = [];
  const threads = startThreads(1, 1, {
    recompileAfterMs: 0,
    recompile: async () => recompiled,
    onRecompiled: () => events.push("in use"),
  });
  onTestFinished(threads.close);
  const run = () => threads.run({ circuit, files, task_id: "task", input: { secret: 5, mask: 1 } });
  while (events.length === 0) await run();
  await run();
  // A new instance would now come from the other circuit's module, and calculate 100.
  Object.assign(recompiled, { module: other.recompiled.module });
  expect(await run()).toMatchObject({ public_inputs: ["25"] });
});

test("tasks that alternate on one thread get the original calculator's witnesses", async () => {
  const random = seeded(Number(process.env.SEED ?? 1));
  // The circuits have the same size, so they also share buffers.
  const circuits = [await build(1, "bn128"), await build(2, "bn128"), await build(3, "bls12381")];
  const plans: WitnessPlan[] = [];
  const { begin } = RecompiledCalculators.prototype;
  const spy = vi.spyOn(RecompiledCalculators.prototype, "begin");
  spy.mockImplementation(function (this: RecompiledCalculators, ...args) {
    const calculation = begin.apply(this, args);
    const first: typeof calculation.first = (run) =>
      calculation.first((planned, signal) => {
        if (planned.plan) plans.push(planned.plan);
        return run(planned, signal);
      });
    return { ...calculation, first };
  });
  onTestFinished(() => spy.mockRestore());
  const faults: string[] = [];
  const threads = startThreads(1, 1, {
    recompileAfterMs: 0,
    recompile: async (wasm) => circuits.find(({ files }) => files.wasm === wasm)?.recompiled,
    onMiscompiled: (circuit) => faults.push(circuit),
    onFault: (circuit) => faults.push(circuit),
  });
  onTestFinished(threads.close);

  let recompiledWitnesses = 0;
  for (let task = 0; task < 150; task++) {
    const { circuit, files, original } = random.pick(circuits);
    const secret = 100n + random.bigBelow(random.pick([1_000n, 2n ** 250n]));
    const mask = random.bigBelow(2n ** BigInt(random.pick([0, 4, SIGNALS])));
    const input = { secret: String(secret), mask: String(mask) };
    const job = { circuit, files, task_id: String(task), input };
    const witness = Buffer.from(original.calculate(readSignals(input, "input")));
    const out = String(BigInt(`0x${Buffer.from(witness.subarray(108, 140)).reverse().toString("hex")}`));
    const path = join(directory, "task.wtns");
    const fromFile = { ...job, input: {}, task_files: { witness: path } };
    const kind = task % 50 === 49 ? "canceled" : random.pick(["file", "rejected", ...Array(8).fill("input")]);
    if (kind === "canceled") {
      const abort = new AbortController();
      const proving = threads.run(job, abort.signal);
      await setImmediate().then(() => abort.abort());
      await expect(proving).rejects.toThrow();
    } else if (kind === "rejected") {
      const proving = threads.run({ ...job, input: { ...input, secret: String(REJECTED) } });
      await expect(proving).rejects.toMatchObject({ code: "invalid-input" });
    } else if (task % 50 === 25) {
      writeFileSync(path, witness.fill(1, 108, 110));
      await expect(threads.run(fromFile)).rejects.toMatchObject({ code: "no-proof" });
    } else if (kind === "file") {
      writeFileSync(path, witness);
      expect(await threads.run(fromFile)).toMatchObject({ public_inputs: [out] });
    } else {
      expect(await threads.run(job)).toMatchObject({ public_inputs: [out] });
      const plan = plans.at(-1) ?? expect.unreachable();
      expect(reported(plan, "checksum") >>> 0).toBe(crc32(witness));
      if (plan.recompiled) recompiledWitnesses++;
    }
  }
  expect(faults).toEqual([]);
  expect(recompiledWitnesses).toBeGreaterThan(80);
}, 120_000);
