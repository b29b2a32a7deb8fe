/** Verifies one proof, within the limits of this isolate, and counts it in the metrics. */
import { atOnce, type Steps } from "../../proofs/index.ts";
import { countVerification } from "../http-metrics.ts";
import type { ProofVerdict, TaskCircuit, TaskStatement } from "./circuits.ts";
import type { Computed, ConcurrencyLimiter } from "./concurrency-limiter.ts";

export async function verify(
  circuit: TaskCircuit,
  proof: unknown,
  signals: {
    readonly given: unknown;
    readonly expected: Pick<TaskStatement, "public_inputs" | "expected_values">;
  },
  { limiter, deadline }: { readonly limiter: ConcurrencyLimiter; readonly deadline: number },
): Promise<Computed<ProofVerdict>> {
  const began = Date.now();
  function* check(): Steps<ProofVerdict> {
    yield;
    return yield* circuit.verify(proof, signals.given, signals.expected);
  }
  const computed: Computed<ProofVerdict> = circuit.trivial
    ? { type: "result", value: atOnce(check()) }
    : await limiter.run(check(), deadline);
  if (computed.type === "result") countVerification(circuit.name, computed.value.valid, Date.now() - began);
  return computed;
}
