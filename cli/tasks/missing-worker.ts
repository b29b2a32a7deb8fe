import type { Client } from "../../src/client/index.ts";

/** A pool needs up to ten seconds to see a new circuit. */
export const WORKER_MISSING_MS = 12_000;

/**
 * Returns advice if no worker proves the circuit, and none if the cluster does not say. A circuit without files needs a command, and
 * pools do not log that they lack one.
 */
export async function missingWorker(client: Client, name: string): Promise<string | undefined> {
  const [workers, circuit] = await Promise.all([
    client.workers.list({ circuit: name, state: "active" }),
    client.circuits.get(name),
  ]).catch(() => []);
  if (circuit === undefined || workers?.items.length !== 0) return undefined;
  const needs_command = circuit.source === "registered" && Object.keys(circuit.artifacts ?? {}).length === 0;
  const silent = needs_command ? ", unless its PROVERS_FILE has no command for this circuit" : "";
  return `no active worker proves ${name}: the log of your worker pool says why${silent}; also check that the pool's token allows this circuit`;
}
