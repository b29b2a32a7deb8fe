/**
 * Breaks each accelerator, alone and in pairs, while real threads prove with all of them. Every delivered proof
 * is checked with snarkjs. tries.unit.test.ts covers the other combinations with a stand-in for the threads.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Piscina } from "piscina";
import { groth16 } from "snarkjs";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { switchIfma, usesIfma } from "../../prover/common/ifma/switch.ts";
import { readProvingKey } from "../../prover/files/binary-files.ts";
import { derive } from "../../prover/groth16/derivation.ts";
import { type Groth16Key, loadKey } from "../../prover/groth16/key.ts";
import { recompile } from "../../prover/recompiler/recompile.ts";
import { hasDerivedPoints, hasPrecomputedPoints, KeyCache } from "../../prover/runtime/key-cache.ts";
import type { ProverError } from "../../worker-sim/failures/prover-error.ts";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import { witnessOf } from "../../worker-sim/prover/thread/job-witness.ts";
import type { ProvingJob, ThreadRequest } from "../../worker-sim/prover/thread-job.ts";
import { circuitFiles } from "../circuits/index.ts";
import { directory } from "../prover/groth16/changed-keys.ts";
import { storeIn } from "../prover/groth16/derived-points.ts";
import { withPrecomputations } from "../prover/groth16/on-threads.ts";
import { CAN_RUN_IFMA } from "../prover/ifma/interpreter.ts";
import { compileCircom } from "../prover/recompiler/differential.ts";
import { FAULTS, TWIN } from "../prover/recompiler/twin.ts";
import { FAULT, faults } from "./thread-faults.ts";

const files = circuitFiles("mul");
const header = await readProvingKey(files.zkey);
const derived = derive(await loadKey(files.zkey, header));
const twin = recompile(compileCircom(TWIN));
const EVERYTHING = "recompiled+derived+multiples+ifma";
const { run: runOnThread } = Piscina.prototype;
const { countOnDomain } = KeyCache.prototype;

beforeEach(({ skip }) => {
  skip(!CAN_RUN_IFMA, "the IFMA kernel needs x64 Linux");
  const preload = `--import=${new URL("thread-faults.ts", import.meta.url)}`;
  vi.stubEnv("NODE_OPTIONS", `${process.env.NODE_OPTIONS ?? ""} ${preload}`);
  // This key is too small to gain from derived points, so report sizes that would make them worthwhile.
  vi.spyOn(KeyCache.prototype, "countOnDomain").mockImplementation(function (
    this: KeyCache,
    path,
    { circuit },
  ) {
    for (let proofs = 0; proofs < 100; proofs++)
      countOnDomain.call(this, path, { circuit, msm_sizes: [], domain_sizes: { U: 0, Q: 0 } });
  });
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  faults.fill(0);
  switchIfma(false);
});

function describeTry(request: ThreadRequest): string[] {
  if (request.operation !== "prove-built-in")
    return request.operation === "prove-with-snarkjs" ? ["snarkjs"] : [];
  const uses = [
    request.plan?.recompiled && "recompiled",
    hasDerivedPoints(request.key) && "derived",
    hasPrecomputedPoints(request.key) && "multiples",
    request.ifma && "ifma",
  ];
  return [uses.filter(Boolean).join("+") || "plain"];
}

/** Starts a thread, and proves until all accelerators are in use. */
async function open() {
  const events: string[] = [];
  let key: Groth16Key;
  vi.spyOn(Piscina.prototype, "run").mockImplementation(async function (this: Piscina, request, options) {
    events.push(...describeTry(request));
    key = request.key;
    const response = await runOnThread.call(this, request, options);
    return response.type === "loaded" ? { ...response, key: withPrecomputations(response.key) } : response;
  });
  const disk = storeIn(directory);
  disk.put(files.zkey, derived);
  const onRecompiled = vi.fn();
  const threads = startThreads(1, 1, {
    recompileAfterMs: 0,
    recompile: async () => twin,
    store: disk.store,
    onRecompiled,
    onMiscompiled: () => events.push("blamed the recompiler"),
    onBadPoints: () => events.push("blamed the derived points"),
    onBadMultiples: () => events.push("blamed the multiples"),
    onIfmaFault: () => events.push("blamed IFMA"),
    onFault: () => events.push("blamed the prover"),
  });
  onTestFinished(threads.close);
  switchIfma(true);
  let s = 3;
  /** Lists the tries, the warnings and the outcome. */
  async function prove(more: Partial<ProvingJob> = {}): Promise<string[]> {
    const job = { circuit: "mul", task_id: "task", input: { p: 2, s }, files, ...more };
    const result = await threads.run(job).catch(({ code }: ProverError) => ({ type: code }));
    if ("proof" in result) {
      expect(result.public_inputs).toEqual([`${2 * s}`, "2"]);
      expect(await groth16.verify(header.verifying_key, result.public_inputs, result.proof)).toBe(true);
    }
    return [...events.splice(0), result.type];
  }
  const isReady = async () => (await prove())[0] === EVERYTHING && onRecompiled.mock.calls.length > 0;
  await vi.waitUntil(isReady, 60_000);
  const inject = {
    recompiler() {
      s = FAULTS["an invalid proof"];
    },
    derived: () => key.bases.U?.points.reverse(),
    multiples: () => key.bases.A.precomputation?.points.reverse(),
    ifma: () => Atomics.store(faults, FAULT.ifma, 1),
    memory: () => Atomics.store(faults, FAULT.memory, 1),
  };
  return { prove, inject, file: disk.pathOf(files.zkey) };
}

const [RECOMPILER, DERIVED, IFMA] = ["the recompiler", "the derived points", "IFMA"];

// Each proof blames at most one accelerator, in a fixed order, so a sound one may go before the faulty one.
test.for([
  { broken: ["recompiler"], blamed: [RECOMPILER] },
  { broken: ["derived"], blamed: [DERIVED] },
  { broken: ["multiples"], blamed: [DERIVED, IFMA] },
  { broken: ["ifma"], blamed: [DERIVED, IFMA] },
  { broken: ["memory"], blamed: [] },
  { broken: ["recompiler", "derived"], blamed: [RECOMPILER, DERIVED] },
  { broken: ["recompiler", "multiples"], blamed: [RECOMPILER, DERIVED, IFMA] },
  { broken: ["recompiler", "ifma"], blamed: [RECOMPILER, DERIVED, IFMA] },
  { broken: ["recompiler", "memory"], blamed: [RECOMPILER] },
  { broken: ["derived", "multiples"], blamed: [DERIVED, IFMA] },
  { broken: ["derived", "ifma"], blamed: [DERIVED, IFMA] },
  { broken: ["derived", "memory"], blamed: [] },
  { broken: ["multiples", "ifma"], blamed: [DERIVED, IFMA] },
  { broken: ["multiples", "memory"], blamed: [DERIVED, IFMA] },
  { broken: ["ifma", "memory"], blamed: [DERIVED, IFMA] },
] as const)(
  "every task gets a valid proof within two tries (broken: $broken)",
  async ({ broken, blamed }) => {
    const { prove, inject } = await open();
    for (const name of broken) inject[name]();
    const attempts: string[][] = [];
    for (let tasks = 0; tasks < 5; tasks++) attempts.push(await prove());
    const isBlame = (event: string) => event.startsWith("blamed");
    const tries = attempts.map((events) => events.filter((event) => !isBlame(event)));
    expect(tries[0]).toEqual([EVERYTHING, "plain", "proved"]);
    for (const [, ...rest] of tries) expect(rest.join()).toMatch(/^(plain,)?proved$/);
    expect(tries.at(-1)).toHaveLength(2);
    expect(attempts.flat().filter(isBlame)).toEqual(blamed.map((name) => `blamed ${name}`));
  },
);

test.for(["derived", "multiples", "ifma", "memory"] as const)(
  "a wrong witness is proved three times, and blames nothing (broken: %s)",
  async (broken) => {
    const { prove, inject, file } = await open();
    const witness = join(directory, "wrong.wtns");
    const content = Buffer.from(
      (await witnessOf({ circuit: "mul", task_id: "", input: { p: 2, s: 3 }, files })).file,
    );
    writeFileSync(witness, content.fill(99, content.length - 32, content.length - 31));
    inject[broken]();
    const diagnosis = { is_mismatched: false, is_key_suspect: false };
    const events = await prove({ task_files: { witness }, diagnosis });
    expect(events).toEqual(["derived+multiples+ifma", "plain", "snarkjs", "unproved"]);
    expect([existsSync(file), usesIfma()]).toEqual([true, true]);
  },
);
