/** Verifies one proof, within the limits of this isolate, and counts it in the metrics. */

import { MS_PER_SIGNAL } from "../../api/constants.ts";
import type { Cluster } from "../cluster-client/cluster-client.ts";
import { countVerification } from "../http-metrics.ts";
import type { Computed, ConcurrencyLimiter } from "../util/concurrency-limiter.ts";
import type { ProofVerdict, TaskCircuit, TaskStatement } from "./lookup.ts";

export async function verify(
  circuit: TaskCircuit,
  proof: unknown,
  check: {
    readonly given: unknown;
    readonly expected: Pick<TaskStatement, "public_inputs" | "expected_values">;
  },
  { limiter, cluster }: { readonly limiter: ConcurrencyLimiter; readonly cluster: Cluster },
): Promise<Computed<ProofVerdict>> {
  cluster.extend(MS_PER_SIGNAL * circuit.signal_count);
  const began = Date.now();
  const steps = circuit.verify(proof, check.given, check.expected);
  // Run the first step, which only parses the proof, before queueing. That lets another request's batch
  // verify it while we wait.
  const computed = await limiter.runOrQueue(steps, cluster.deadline);
  if (computed.type === "result") countVerification(circuit.name, computed.value.valid, Date.now() - began);
  return computed;
}
