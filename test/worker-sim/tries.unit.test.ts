/**
 * Tests which tries follow a failed proof, and what is blamed. The dispatcher and the calculators are real. A
 * stand-in replaces the threads, so that a test can combine all accelerators on any CPU and break each of them.
 */
import { readFileSync } from "node:fs";
import { expect, onTestFinished, test, vi } from "vitest";
import { loadCalculator } from "../../prover/calculator/calculator.ts";
import { calculateAsPlanned } from "../../prover/calculator/witness-plan.ts";
import { switchIfma } from "../../prover/common/ifma/switch.ts";
import { readProvingKey } from "../../prover/files/binary-files.ts";
import { derive } from "../../prover/groth16/derivation.ts";
import { loadKey } from "../../prover/groth16/key.ts";
import { recompile } from "../../prover/recompiler/recompile.ts";
import { hasDerivedPoints, hasPrecomputedPoints } from "../../prover/runtime/key-cache.ts";
import { readSignals } from "../../src/proofs/inputs/signal-input.ts";
import type { ProverError } from "../../worker-sim/failures/prover-error.ts";
import { createDispatcher } from "../../worker-sim/prover/dispatch/dispatch.ts";
import type { ProvingJob, ThreadOrder, ThreadResponse } from "../../worker-sim/prover/thread-job.ts";
import { circuitFiles } from "../circuits/index.ts";
import { directory } from "../prover/groth16/changed-keys.ts";
import { storeIn } from "../prover/groth16/derived-points.ts";
import { withPrecomputations } from "../prover/groth16/on-threads.ts";
import { compileCircom } from "../prover/recompiler/differential.ts";
import { SILENTLY_WRONG, TWIN } from "../prover/recompiler/twin.ts";

const ALL = ["recompiled", "derived", "multiples", "ifma"] as const;
type Accelerator = (typeof ALL)[number];
const EVERYTHING = ALL.join("+");

// The stand-in never reads the key, so we can take one that is large enough to gain from derived points.
const files = { wasm: circuitFiles("mul").wasm, zkey: circuitFiles("bits").zkey };
const original = (await loadCalculator(readFileSync(files.wasm))) ?? expect.unreachable();
const twin = recompile(compileCircom(TWIN));
const plain = await loadKey(files.zkey, await readProvingKey(files.zkey));
const precomputed = withPrecomputations(plain);
const derived = derive(plain);

const PROVED = { type: "proved", proof: {}, public_inputs: [], duration_ms: 0 } as const;
const UNPROVED = { type: "unproved", fingerprint: "same" } as const;
const DIAGNOSIS = { is_mismatched: false, is_key_suspect: false };

/** Returns "snarkjs", "plain", or the accelerators that an order uses. */
function describeTry(order: ThreadOrder): string {
  if (order.operation !== "prove-built-in") return "snarkjs";
  const uses = {
    recompiled: order.plan?.recompiled !== undefined,
    derived: hasDerivedPoints(order.key),
    multiples: hasPrecomputedPoints(order.key),
    ifma: order.ifma,
  };
  return ALL.filter((name) => uses[name]).join("+") || "plain";
}

/** Returns a function that proves a job, and lists its tries, the warnings and its outcome. */
async function open(on: readonly Accelerator[]) {
  const events: string[] = [];
  let respond: (made: string, order: ProvingJob) => ThreadResponse;
  const key = on.includes("multiples") ? precomputed : plain;
  const disk = storeIn(directory);
  disk.put(files.zkey, derived);
  const onRecompiled = vi.fn();
  switchIfma(on.includes("ifma"));
  const dispatcher = createDispatcher(
    async (order) => {
      if (order.operation === "load-key") return { type: "loaded", key };
      if (!("input" in order)) expect.unreachable();
      if (order.plan) calculateAsPlanned(order.plan, original, readSignals(order.input, "input"));
      events.push(describeTry(order));
      return respond(describeTry(order), order);
    },
    {
      recompileAfterMs: on.includes("recompiled") ? 0 : Infinity,
      recompile: async () => twin,
      store: disk.store,
      onRecompiled,
      onMiscompiled: () => events.push("blamed the recompiler"),
      onBadPoints: () => events.push("blamed the derived points"),
      onBadMultiples: () => events.push("blamed the multiples"),
      onIfmaFault: () => events.push("blamed IFMA"),
      onFault: () => events.push("blamed the prover"),
    },
  );
  onTestFinished(() => dispatcher.close().then(() => switchIfma(false)));
  async function prove(responding: typeof respond, more: Partial<ProvingJob> = {}): Promise<string[]> {
    respond = responding;
    const job = { circuit: "mul", task_id: "task", input: { p: 2, s: 3 }, files, ...more };
    const outcome = await dispatcher.run(job).then(
      (result) => (result.type === "proved" ? "proved" : `unproved: ${result.fingerprint}`),
      ({ code }: ProverError) => code,
    );
    return [...events.splice(0), outcome];
  }
  if (on.includes("recompiled"))
    await vi.waitUntil(() => prove(() => PROVED).then(() => onRecompiled.mock.calls.length > 0), 60_000);
  // These sizes make the derived points worth reading from their file.
  const counted = { ...PROVED, msm_sizes: [], domain_sizes: { U: 0, Q: 0 } };
  const usesDerived = () => prove(() => counted).then(([made]) => made?.includes("derived"));
  if (on.includes("derived")) await vi.waitUntil(usesDerived, { timeout: 60_000, interval: 1 });
  return prove;
}

const failsWith = (name: string) => (made: string) => (made.includes(name) ? UNPROVED : PROVED);
const subsets = Array.from({ length: 2 ** ALL.length }, (_, bits) => ALL.filter((_, i) => (bits >> i) & 1));

test.for(subsets.map((on) => ({ on })))(
  "a wrong witness gets at most three tries, and blames nothing ($on)",
  async ({ on }) => {
    const prove = await open(on);
    const builtIn = on.length === 0 ? ["plain"] : [on.join("+"), "plain"];
    const again = () => prove(() => UNPROVED, { diagnosis: DIAGNOSIS });
    expect(await again()).toEqual([...builtIn, "snarkjs", "unproved: same"]);
    // A later attempt needs only one failure, provided that its witness came from the original calculator.
    expect(await again()).toEqual([...builtIn.slice(0, on.includes("recompiled") ? 2 : 1), "unproved: same"]);
  },
);

test("a fresh key replaces snarkjs as the third try if the files are known not to match", async () => {
  const prove = await open(["recompiled", "ifma"]);
  const diagnosis = { ...DIAGNOSIS, is_mismatched: true };
  expect(await prove(() => UNPROVED, { diagnosis })).toEqual([
    "recompiled+ifma",
    "plain",
    "plain",
    "unproved: same",
  ]);
});

test("a witness isn't blamed if the last two tries fail differently", async () => {
  const prove = await open(ALL);
  const respond = (made: string) => ({ ...UNPROVED, fingerprint: made === "plain" ? "other" : "same" });
  expect(await prove(respond, { diagnosis: DIAGNOSIS })).toEqual([
    EVERYTHING,
    "plain",
    "snarkjs",
    "unproved: undefined",
  ]);
});

test("only the recompiler is blamed if the witnesses differ", async () => {
  const prove = await open(ALL);
  const events = await prove(failsWith("recompiled"), { input: { p: 2, s: SILENTLY_WRONG } });
  expect(events).toEqual([EVERYTHING, "plain", "blamed the recompiler", "proved"]);
  expect(await prove(() => PROVED)).toEqual(["derived+multiples+ifma", "proved"]);
});

test("a faulty IFMA kernel costs a key its derived points, and is turned off after the next proof", async () => {
  const prove = await open(ALL);
  expect(await prove(failsWith("ifma"))).toEqual([
    EVERYTHING,
    "plain",
    "blamed the derived points",
    "proved",
  ]);
  expect(await prove(failsWith("ifma"))).toEqual([
    "recompiled+multiples+ifma",
    "plain",
    "blamed IFMA",
    "proved",
  ]);
  expect(await prove(failsWith("ifma"))).toEqual(["recompiled", "proved"]);
});

test("wrong multiples are dropped without a fallback to snarkjs", async () => {
  const prove = await open(["multiples"]);
  expect(await prove(failsWith("multiples"))).toEqual([
    "multiples",
    "plain",
    "blamed the multiples",
    "proved",
  ]);
  expect(await prove(failsWith("multiples"))).toEqual(["plain", "proved"]);
});

test.for([{ on: [] }, { on: ["derived", "ifma"] }] as const)(
  "a thread's corrupted calculator is blamed on neither an accelerator nor the prover ($on)",
  async ({ on }) => {
    const prove = await open(on);
    const events = await prove((_, { original_wasm }) =>
      original_wasm ? PROVED : { ...UNPROVED, is_miscalculated: true },
    );
    expect(events).toEqual([on.join("+") || "plain", "plain", "proved"]);
  },
);

test("the whole prover is blamed, and no accelerator, if only snarkjs succeeds", async () => {
  const prove = await open(ALL);
  const respond = (made: string) => (made === "snarkjs" ? PROVED : UNPROVED);
  expect(await prove(respond)).toEqual([EVERYTHING, "plain", "snarkjs", "blamed the prover", "proved"]);
  expect(await prove(respond)).toEqual(["snarkjs", "proved"]);
});

test.for(["out-of-memory", "prover-crashed"] as const)("%s only evicts the derived points", async (code) => {
  const prove = await open(ALL);
  const respond = (made: string): ThreadResponse =>
    made === "plain" ? PROVED : { type: "failed", code, message: "" };
  expect(await prove(respond)).toEqual([EVERYTHING, "plain", "proved"]);
  expect(await prove(() => PROVED)).toEqual(["recompiled+multiples+ifma", "proved"]);
});

test("an input that the original calculator rejects gets no second try", async () => {
  const prove = await open(["derived", "multiples", "ifma"]);
  const events = await prove(() => ({ type: "failed", code: "invalid-input", message: "" }));
  expect(events).toEqual(["derived+multiples+ifma", "invalid-input"]);
});
