/**
 * The workload that we compare across runtimes: it simulates Raft groups and hashes what they did. It is
 * bundled both as a browser script and, through its default export, as a Worker.
 */
import { scenarioOf } from "../raft/simulation/scenario.ts";
import { simulate } from "../raft/simulation/simulation.ts";

/**
 * Simulates seeds 1 to `seeds`. For each, returns a rolling hash of everything that the replicas sent, wrote
 * and applied.
 */
export function hashesOf(seeds: number): readonly string[] {
  return Array.from({ length: seeds }, (_, place) => {
    const { hash, violation } = simulate(scenarioOf(place + 1));
    if (violation !== undefined) throw new Error(`seed ${place + 1}: ${violation.error.message}`);
    return hash;
  });
}

export default {
  fetch(request: Request): Response {
    return Response.json(hashesOf(Number(new URL(request.url).searchParams.get("seeds"))));
  },
};
