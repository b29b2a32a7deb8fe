// Runs the calculators that recompiled-calculators.ts has chosen for a job, in its proving thread.

import type { SignalValues } from "../../src/proofs/signal-input.ts";
import { type Calculator, NoWitness } from "./calculator.ts";
import type { Recompiled } from "./recompiler/recompile.ts";

/** What has become of the recompiled calculator's witness. */
export const STATE = { notStarted: 0, calculating: 1, calculated: 2, agreed: 3, disagreed: 4 };

/** The thread reports through shared memory, which the main thread can read even during a hang or after a crash. */
export interface WitnessPlan {
  /** Without it, only the original calculator runs. */
  readonly recompiled: Recompiled | undefined;
  /** Whether to run both calculators. The proof then uses the original's witness. */
  readonly compare: boolean;
  readonly state: Int32Array;
  /** How long the original calculator took, or 0 if it didn't produce a witness. */
  readonly originalMs: Int32Array;
}

export function newPlan(recompiled?: Recompiled, compare = false): WitnessPlan {
  const shared = new Int32Array(new SharedArrayBuffer(8));
  return { recompiled, compare, state: shared.subarray(0, 1), originalMs: shared.subarray(1) };
}

export function calculateAsPlanned(
  plan: WitnessPlan,
  calculator: Calculator,
  signals: SignalValues,
): Uint8Array {
  const report = (state: number) => Atomics.store(plan.state, 0, state);
  function runOriginal(): Uint8Array {
    const startMs = performance.now();
    const witness = calculator.calculate(signals);
    Atomics.store(plan.originalMs, 0, performance.now() - startMs);
    return witness;
  }

  if (plan.recompiled === undefined) return runOriginal();
  report(STATE.calculating);
  const witness = calculator.calculateWith(plan.recompiled, signals);
  report(STATE.calculated);
  if (!plan.compare) return witness;
  try {
    const original = runOriginal();
    report(Buffer.compare(witness, original) === 0 ? STATE.agreed : STATE.disagreed);
    return original;
  } catch (error) {
    if (error instanceof NoWitness) report(STATE.disagreed);
    throw error;
  }
}
