/** Gauges of the backlog, for autoscalers and alerts. */
import type { Configuration } from "../../config/configuration.ts";
import { circuitsOf } from "../../proofs/index.ts";
import type { CircuitCounts, StateMachine } from "../../state-machine/index.ts";
import { family, gauge } from "../../telemetry/prometheus.ts";

/** A circuit without tasks has zeros, because an autoscaler takes a missing series for an error. */
export function backlogMetrics(
  stateMachine: StateMachine,
  configuration: Configuration,
  now: number,
): string {
  const { backlog, circuits } = stateMachine.counts;
  const counts = new Map(circuits.map((circuit) => [circuit.name, circuit]));
  const demand = stateMachine.demand(now);
  const running = stateMachine.leases.running();
  const workloads = stateMachine.workloads(now, configuration.scaling_target_ms);
  const names = new Set([
    ...circuitsOf(configuration).keys(),
    ...stateMachine.servedCircuits(),
    ...counts.keys(),
  ]);
  const byCircuit = (name: string, help: string, value: (circuit: string) => number): string =>
    family(
      name,
      "gauge",
      help,
      Array.from(names, (circuit) => [value(circuit), { circuit }] as const),
    );
  const counted =
    (field: Exclude<keyof CircuitCounts, "name">) =>
    (circuit: string): number =>
      Number(counts.get(circuit)?.[field] ?? 0);
  return [
    byCircuit(
      "troika_circuit_wanted_slots",
      "Slots that would do the due and running work within SCALING_TARGET_MS.",
      (circuit) => workloads.get(circuit)?.wanted_slots ?? 0,
    ),
    byCircuit(
      "troika_circuit_waiting",
      "Tasks that wait for a worker, without delayed ones.",
      (circuit) => demand.get(circuit)?.due ?? 0,
    ),
    byCircuit("troika_circuit_running", "Tasks that a worker has.", counted("leased")),
    byCircuit(
      "troika_circuit_oldest_waiting_seconds",
      "Age of the oldest waiting task, from its submission or the end of its delay.",
      (circuit) => Math.max(0, now - (demand.get(circuit)?.due_since ?? now)) / 1_000,
    ),
    byCircuit(
      "troika_circuit_oldest_running_seconds",
      "Age of the oldest attempt that a worker is at.",
      (circuit) => Math.max(0, now - (running(circuit).since ?? now)) / 1_000,
    ),
    byCircuit(
      "troika_circuit_usual_attempt_seconds",
      "Average length of recent proofs, without failures and loads of a key; 0 until there was one.",
      (circuit) => (running(circuit).usual_ms ?? 0) / 1_000,
    ),
    byCircuit(
      "troika_circuit_unmatched",
      "Tasks that need labels or capabilities which no worker of the circuit has.",
      counted("unmatched"),
    ),
    byCircuit(
      "troika_circuit_slots",
      "Task slots of the workers that take tasks of the circuit, without their places for prefetching.",
      counted("slots"),
    ),
    byCircuit("troika_circuit_paused", "1 while the circuit is paused.", counted("paused")),
    gauge("troika_backlog_bytes", "Size of the inputs of all open tasks.", backlog.bytes),
    gauge(
      "troika_backlog_bytes_max",
      "Limit of troika_backlog_bytes: above it, new tasks are refused as overloaded.",
      configuration.max_backlog_bytes,
    ),
  ].join("");
}
