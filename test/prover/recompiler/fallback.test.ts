// Tests how real proving threads use a recompiled calculator. To simulate bugs in the recompiler, most tests
// recompile a faulty twin of the circuit instead.

import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { loadCalculator, NoWitness } from "../../../prover/calculator/calculator.ts";
import { calculateAsPlanned, newPlan, reported, STATE } from "../../../prover/calculator/witness-plan.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { recompileInBackground } from "../../../prover/recompiler/background.ts";
import { type Recompiled, recompile } from "../../../prover/recompiler/recompile.ts";
import { readSignals } from "../../../src/proofs/inputs/signal-input.ts";
import { ProverError } from "../../../worker-sim/failures/prover-error.ts";
import { RestartRequest } from "../../../worker-sim/failures/restart-request.ts";
import { createDispatcher } from "../../../worker-sim/prover/dispatch/dispatch.ts";
import {
  COMPARE_EVERY,
  RecompiledCalculators,
} from "../../../worker-sim/prover/dispatch/recompiled-calculators.ts";
import { type BuiltInOptions, startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import type { ThreadJob } from "../../../worker-sim/prover/thread-job.ts";
import { circuitFiles } from "../../circuits/index.ts";
import { eventually } from "../../cluster/harness.ts";
import { compileCircom } from "./differential.ts";
import { FAULTS, REJECTED, SILENTLY_WRONG, TWIN } from "./twin.ts";

// The recompiler's thread has the lowest priority, so a busy machine can delay it for minutes.
vi.setConfig({ testTimeout: 600_000 });

const directory = mkdtempSync(join(tmpdir(), "troika-recompiler-"));
let twin: Recompiled;
beforeAll(() => {
  twin = recompile(compileCircom(TWIN));
});
afterAll(() => rmSync(directory, { recursive: true }));

function start(options: BuiltInOptions = {}) {
  const events: string[] = [];
  const threads = startThreads(1, 1, {
    recompileAfterMs: 0,
    async recompile() {
      events.push("built");
      return twin;
    },
    onRecompiled: () => events.push("in use"),
    onMiscompiled: () => events.push("disagreed"),
    onFault: () => events.push("blamed the prover"),
    ...options,
  });
  onTestFinished(threads.close);
  const expected = [
    { name: "o", value: null },
    { name: "p", value: "2" },
  ];
  /**
   * Runs a job with the given `s`. Returns the proof's public output, or the result's type if there is no
   * proof.
   */
  async function prove(s: number, changes: Partial<ThreadJob> = {}, signal?: AbortSignal) {
    const job = {
      circuit: "mul",
      task_id: crypto.randomUUID(),
      input: { p: 2, s },
      files: circuitFiles("mul"),
      expected,
    };
    const result = await threads.run({ ...job, ...changes }, signal);
    return result.type === "proved" ? Number(result.public_inputs[0]) : result.type;
  }
  async function build(): Promise<void> {
    await prove(3);
    await eventually("the calculator is recompiled", async () => events.includes("built"));
  }
  const usesTwin = async (changes?: Partial<ThreadJob>) =>
    (await prove(SILENTLY_WRONG, changes)) !== 2 * SILENTLY_WRONG;
  return { events, prove, build, usesTwin, close: threads.close, assist: threads.assist };
}

async function startWithTwin(options?: BuiltInOptions) {
  const pool = start(options);
  await pool.build();
  await pool.prove(3);
  expect(await pool.usesTwin()).toBe(true);
  expect(pool.events.splice(0)).toEqual(["built", "in use"]);
  return pool;
}

test.each(Object.entries(FAULTS))(
  "after %s, the original calculator proves the task and replaces the recompiled one",
  async (_, s) => {
    const { events, prove, usesTwin } = await startWithTwin();
    // An unnoticed hang must fail this test well before the file's long timeout.
    const proof = prove(s);
    expect(await vi.waitUntil(() => proof, 60_000)).toBe(2 * s);
    expect(events).toEqual(["disagreed"]);
    expect(await usesTwin()).toBe(false);
    expect(await usesTwin()).toBe(false);
    expect(events).toEqual(["disagreed"]);
  },
);

test("a recompiled calculator is discarded if it accepts an input that the original rejects", async () => {
  const { events, prove } = await startWithTwin();
  // Pass p = 3 instead of the expected 2. The mismatch makes the pool rerun the job with the original
  // calculator.
  await expect(prove(REJECTED, { input: { p: 3, s: REJECTED } })).rejects.toThrow("a constraint failed");
  expect(events).toEqual(["disagreed"]);
});

test("the first recompiled witness is compared with the original's", async () => {
  const { events, build, usesTwin } = start();
  await build();
  expect(await Promise.all([usesTwin(), usesTwin()])).toEqual([false, false]);
  expect(events).toEqual(["built", "disagreed"]);
});

test("when both calculators run, the original's result is used and any disagreement is reported", async () => {
  const original = (await loadCalculator(readFileSync(circuitFiles("mul").wasm))) ?? expect.unreachable();
  const plan = newPlan(twin, true);
  const signals = (s: number) => readSignals({ p: 2, s }, "input");
  const calculate = (s: number) => calculateAsPlanned(plan, original, signals(s));
  expect(calculate(SILENTLY_WRONG)).toEqual(original.calculate(signals(SILENTLY_WRONG)));
  expect(reported(plan, "state")).toBe(STATE.disagreed);
  calculate(3);
  expect(reported(plan, "state")).toBe(STATE.agreed);
  expect(() => calculate(REJECTED)).toThrow(NoWitness);
  expect(reported(plan, "state")).toBe(STATE.disagreed);
});

test("later witnesses are spot-checked, and a mismatch also discards the recompiled witnesses in flight", async () => {
  const { events, prove, usesTwin } = await startWithTwin();
  for (let uses = 2; uses < COMPARE_EVERY; uses++) await prove(3);
  // A spot check is now due. An invalid input produces no witness to compare, so the check must carry over to
  // the next job.
  await expect(prove(3, { input: { p: 2 } })).rejects.toMatchObject({ code: "invalid-input" });
  expect(events).toEqual([]);
  expect(await Promise.all([usesTwin(), usesTwin()])).toEqual([false, false]);
  expect(events).toEqual(["disagreed"]);
});

test("invalid tasks and cancellations don't count against the recompiled calculator", async () => {
  const { events, prove, usesTwin } = await startWithTwin();
  await expect(prove(3, { input: { p: 3, s: 3 } })).rejects.toMatchObject({ code: "invalid-input" });
  const cancel = new AbortController();
  setTimeout(() => cancel.abort(), 100);
  await expect(prove(FAULTS["a hang"], {}, cancel.signal)).rejects.toMatchObject({
    name: "AbortError",
  });
  expect(await usesTwin()).toBe(true);
  expect(events).toEqual([]);
});

test("a task skips the recompiled calculator if its time limit is too short for a rerun with the original", async () => {
  const { usesTwin } = await startWithTwin();
  expect(await usesTwin({ max_runtime_ms: 2_000 })).toBe(false);
  expect(await usesTwin({ max_runtime_ms: 3_600_000 })).toBe(true);
});

test("a task with a time limit uses the recompiled calculator only in its first attempt", async () => {
  const { usesTwin } = await startWithTwin();
  expect(await usesTwin({ attempt: 2, max_runtime_ms: 3_600_000 })).toBe(false);
  expect(await usesTwin({ attempt: 2 })).toBe(true);
});

describe("the time available for a rerun", () => {
  const LIMIT_MS = 60_000;

  /** Runs a dispatcher whose threads only advance a fake clock. */
  async function startOnFakeClock() {
    vi.useFakeTimers({ toFake: ["performance", "setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const files = circuitFiles("mul");
    const key = await loadKey(files.zkey, await readProvingKey(files.zkey));
    const faults = { timesOut: false, isSlow: false, isUnproved: false, crashes: false };
    const state = { ...faults, loadMs: 0, usedTwin: false };
    const dispatcher = createDispatcher(
      async (order, signal) => {
        if (order.operation === "load-key") {
          vi.advanceTimersByTime(state.loadMs);
          return { type: "loaded", key };
        }
        if (state.timesOut) {
          vi.advanceTimersByTime(LIMIT_MS);
          throw new DOMException("timed out", "AbortError");
        }
        if (state.isSlow) vi.advanceTimersByTime(0.6 * LIMIT_MS);
        signal?.throwIfAborted();
        if (state.crashes) throw new ProverError("prover-crashed", "the thread crashed");
        if (state.isUnproved) return { type: "unproved" };
        state.usedTwin = "plan" in order && order.plan?.recompiled === twin;
        return { type: "proved", proof: {}, public_inputs: [], duration_ms: 0 };
      },
      { recompileAfterMs: 0, recompile: async () => twin },
    );
    onTestFinished(dispatcher.close);
    async function usesTwin(zkey = files.zkey, attempt = 1): Promise<boolean> {
      const job = { circuit: "mul", task_id: crypto.randomUUID(), input: {}, max_runtime_ms: LIMIT_MS };
      await dispatcher.run({ ...job, attempt, files: { ...files, zkey } });
      return state.usedTwin;
    }
    await vi.waitUntil(() => usesTwin(), 60_000);
    return { state, usesTwin };
  }

  test("excludes the time spent loading the key", async () => {
    const { state, usesTwin } = await startOnFakeClock();
    state.loadMs = LIMIT_MS - 1_000;
    expect(await usesTwin("another.zkey")).toBe(false);
    expect(await usesTwin("another.zkey")).toBe(true);
  });

  test("is restored in full if an unusually slow input uses half of it", async () => {
    const { state, usesTwin } = await startOnFakeClock();
    state.isSlow = true;
    await expect(usesTwin()).rejects.toThrow(RestartRequest);
    expect(await usesTwin(undefined, 2)).toBe(false);
  });

  test("is restored in full before a fallback to snarkjs", async () => {
    const { state, usesTwin } = await startOnFakeClock();
    state.isUnproved = true;
    await expect(usesTwin()).rejects.toThrow(RestartRequest);
  });

  test("isn't needed if the prover crashes again, because no further try follows", async () => {
    const { state, usesTwin } = await startOnFakeClock();
    state.crashes = true;
    await expect(usesTwin()).rejects.toThrow("the thread crashed");
  });

  test("isn't affected by another task that timed out", async () => {
    const { state, usesTwin } = await startOnFakeClock();
    state.timesOut = true;
    await expect(usesTwin(undefined, 2)).rejects.toThrow("timed out");
    state.timesOut = false;
    expect(await usesTwin()).toBe(true);
  });
});

test("the recompiled calculator is blamed for a failed proof only if its witness differs from the original's", async () => {
  const files = circuitFiles("mul");
  const original = (await loadCalculator(readFileSync(files.wasm))) ?? expect.unreachable();
  const [onRecompiled, onMiscompiled] = [vi.fn(), vi.fn()];
  const key = await loadKey(files.zkey, await readProvingKey(files.zkey));
  let crashesLeft = 0;
  const dispatcher = createDispatcher(
    async (order) => {
      if (order.operation !== "prove-built-in") return { type: "loaded", key };
      calculateAsPlanned(order.plan ?? expect.unreachable(), original, readSignals(order.input, "input"));
      if (crashesLeft-- > 0) throw new Error("the prover crashed");
      return { type: "proved", proof: {}, public_inputs: [], duration_ms: 0 };
    },
    { recompileAfterMs: 0, recompile: async () => twin, onRecompiled, onMiscompiled },
  );
  onTestFinished(dispatcher.close);
  function run(s: number, crashes: number) {
    crashesLeft = crashes;
    return dispatcher.run({ circuit: "mul", task_id: crypto.randomUUID(), input: { p: 2, s }, files });
  }
  await eventually("the twin is in use", () => run(3, 0).then(() => onRecompiled.mock.calls.length > 0));
  await run(3, 1);
  expect(onMiscompiled).not.toHaveBeenCalled();
  await expect(run(SILENTLY_WRONG, 2)).rejects.toThrow("the prover crashed");
  expect(onMiscompiled).toHaveBeenCalledOnce();
});

test("witness files and unverified proofs always come from the original calculator", async () => {
  const { assist, usesTwin } = await startWithTwin();
  const witness = join(directory, "witness.wtns");
  const job = {
    circuit: "mul",
    task_id: "a",
    input: { p: 2, s: SILENTLY_WRONG },
    files: circuitFiles("mul"),
  };
  await assist({ ...job, operation: "write-witness", path: witness });
  expect(readFileSync(witness).at(-32)).toBe(SILENTLY_WRONG);
  expect(await usesTwin({ files: circuitFiles("mul", { protocol: "fflonk", curve: "bn128" }) })).toBe(false);
  expect(await usesTwin({ original_wasm: true })).toBe(false);
  expect(await usesTwin()).toBe(true);
});

test("a recompiled calculator is dropped when proofs need its memory, and rebuilt only once there is enough", async () => {
  let spare = 1e9;
  const { events, build, prove, usesTwin } = await startWithTwin({ spareBytes: () => spare });
  spare = twin.moduleBytes - 1;
  expect(await usesTwin()).toBe(false);
  spare = 50e6;
  for (let i = 0; i < 3; i++) expect(await usesTwin()).toBe(false);
  expect(events).toEqual([]);
  spare = 1e9;
  await build();
  await prove(3);
  expect(events).toEqual(["built", "in use"]);
});

test("neither proofs nor a shutdown wait for the recompiler", async () => {
  const { events, build, prove, close } = start({
    async recompile(_, signal) {
      events.push("built");
      await once(signal, "abort");
      return undefined;
    },
  });
  await build();
  expect(await prove(4)).toBe(8);
  await close();
  expect(events).toEqual(["built"]);
});

test("a calculator is recompiled only after it has run for recompileAfterMs", async () => {
  const wasm = join(directory, "slow.wasm");
  writeFileSync(
    wasm,
    compileCircom(`pragma circom 2.1.0;
      function slowly(s) { for (var i = 0; i < 20000; i++) { s = s / 7 * 7; } return s; }
      template Slow() { signal input p, s; signal output o <-- p * slowly(s); }
      component main = Slow();`),
  );
  const builds = new Map<string, Promise<unknown>>();
  const { events, prove } = start({
    recompileAfterMs: 500,
    recompile(path, signal) {
      const building = recompileInBackground(path, signal);
      builds.set(path, building);
      return building;
    },
  });
  expect(await prove(3)).toBe(6);
  const files = { ...circuitFiles("mul"), wasm };
  while (builds.size === 0) await prove(3, { files });
  await Promise.all(builds.values());
  expect([...builds.keys()]).toEqual([wasm]);
  for (const s of [4, 5]) expect(await prove(s, { files })).toBe(2 * s);
  expect(events).toEqual(["in use"]);
});

test.each([
  [0.5e6, 400, 500],
  [2e6, 1_000, 1_100],
  [20e6, 4_900, 5_100],
])("a wasm of %i bytes is recompiled once it has run for %i to %i ms", async (bytes, lessMs, moreMs) => {
  const wasm = join(directory, "sized.wasm");
  writeFileSync(wasm, Buffer.alloc(bytes));
  async function buildsAfter(cpuMs: number): Promise<number> {
    const build = vi.fn(async () => undefined);
    const memory = { freeBytes: () => Infinity, availableBytes: () => Infinity };
    const calculators = new RecompiledCalculators(memory, { recompile: build });
    const job = { circuit: "sized", task_id: "task", input: {}, files: { wasm, zkey: "" } };
    await calculators.begin(job, undefined).first(async ({ plan }) => plan?.report.set([0, 0, 0, cpuMs]));
    await calculators.close();
    return build.mock.calls.length;
  }
  expect([await buildsAfter(lessMs), await buildsAfter(moreMs)]).toEqual([0, 1]);
});

test("the recompiler's thread reports an unrecognized calculator, and can be aborted", async () => {
  // The library for this prime has the same code as the one for BLS12-381.
  const wasm = join(directory, "pallas.wasm");
  writeFileSync(wasm, compileCircom(TWIN, "pallas"));
  const abort = new AbortController();
  expect(await recompileInBackground(wasm, abort.signal)).toEqual({
    rejection: "unrecognized field",
  });
  const building = recompileInBackground(circuitFiles("mul").wasm, abort.signal);
  abort.abort();
  expect(await building).toBeUndefined();
});
