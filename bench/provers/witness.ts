// The CPU time of one witness from a recompiled calculator, from the original, and from circom's C++ calculator.
// It includes all threads, and the C++ calculator's process startup. AGAINST selects the commit that runs the
// original. The run fails unless all witnesses are identical.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { readSignals } from "../../src/proofs/signal-input.ts";
import * as own from "../../worker-sim/prover/calculator.ts";
import { enableAvx2 } from "../../worker-sim/prover/common/avx2.ts";
import { recompile } from "../../worker-sim/prover/recompiler/recompile.ts";
import { AVX2, otherCheckout, printComparison, processorMs, ROUNDS } from "./compare.ts";

/** The kernel counts CPU time in steps of 10 ms, so a short witness is repeated for this long. */
const TURN_MS = 500;
/** V8 optimizes the code during the first rounds. */
const WARM_UP_ROUNDS = 2;

async function millisecondsOf(calculate: () => unknown): Promise<number> {
  const startMs = processorMs(process.pid);
  for (let count = 1; ; count++) {
    calculate();
    await setImmediate();
    const elapsedMs = processorMs(process.pid) - startMs;
    if (elapsedMs >= TURN_MS) return elapsedMs / count;
  }
}

export async function compareWitnesses(wasm: string, input: string, native?: string): Promise<void> {
  if (AVX2) enableAvx2();
  const checkout = await otherCheckout();
  const other: typeof own = checkout ? await import(`${checkout.href}worker-sim/prover/calculator.ts`) : own;
  const code = readFileSync(wasm);
  const [calculator, original] = [await own.loadCalculator(code), await other.loadCalculator(code)];
  if (!calculator || !original) throw new Error("Calculators from circom 1 can't be recompiled.");
  const signals = readSignals(JSON.parse(readFileSync(input, "utf8")), "input");
  const startMs = processorMs(process.pid);
  const recompiled = recompile(code);
  console.log(
    `# ${calculator.witness_size} values; recompiling took ${processorMs(process.pid) - startMs} ms`,
  );

  const directory = mkdtempSync(join(tmpdir(), "troika-bench-"));
  const output = join(directory, "witness.wtns");
  const contenders = [
    { name: "recompiled", calculate: () => calculator.calculateWith(recompiled, signals) },
    { name: "original", calculate: () => original.calculate(signals) },
    ...(native ? [{ name: "C++", calculate: () => void execFileSync(native, [input, output]) }] : []),
  ];
  try {
    const witnesses = contenders.map(({ calculate }) => calculate() ?? readFileSync(output));
    if (witnesses.some((witness, i) => Buffer.compare(witness, witnesses[i - 1] ?? witness) !== 0))
      throw new Error("The witnesses differ.");
    const times = contenders.map((): number[] => []);
    for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
      for (const [i, { calculate }] of contenders.entries()) {
        const ms = await millisecondsOf(calculate);
        if (round >= 0) times[i]?.push(ms);
      }
    }
    printComparison(basename(wasm), contenders, times);
  } finally {
    rmSync(directory, { recursive: true });
  }
}
