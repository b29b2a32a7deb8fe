/**
 * `npm run trial -- conformance DIR…` runs the test vectors in the given directories against the production
 * Worker. For each vector, it registers the circuit and completes a task, then tampers with each word of the
 * proof and public inputs in turn. It fails if a tampered proof is accepted or a leader election occurs.
 */
import { resolve } from "node:path";
import type { CircuitDefinition } from "../../src/api/circuits.ts";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import { systemCapabilities } from "../../src/proofs/systems/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { withOneWordChanged } from "./changes.ts";
import { type Outcome, type Vector, vectorsIn } from "./vectors.ts";

async function run(
  client: Client,
  name: string,
  { definition, input = {}, output }: Vector,
): Promise<readonly [Outcome | "error", string]> {
  try {
    const { vk_hash } = await client.circuits.put(name, definition as CircuitDefinition);
    if (output === undefined) return ["registered", ""];
    const worker = { worker_id: name, boot_id: name, max_concurrent_tasks: 1 };
    await client.workers.register({
      ...worker,
      circuits: [{ name, vk_hash }],
      capabilities: [...systemCapabilities],
    });
    await client.tasks.submit(name, { input, max_attempts: 1 });
    const [lease] = await client.workers.pull(name, { boot_id: name, wait: 10 });
    if (lease === undefined) return ["error", "no lease"];
    const { proof, public_inputs } = output;
    const valid = { proof, ...(public_inputs.length > 0 && { public_inputs: [...public_inputs] }) };
    await client.workers.complete(lease.lease_id, { worker_id: name, ...valid });
    const accepts = async (given: typeof valid) =>
      (await client.circuits.verify({ circuit: name, ...given })).valid;
    if (!(await accepts(valid))) return ["error", "the proof completes a task, but does not verify alone"];
    const changes = withOneWordChanged(valid) as (typeof valid)[];
    for (const [i, changed] of changes.entries())
      if (await accepts(changed)) return ["error", `accepted with word ${i} changed`];
    return ["verified", `${changes.length} changed words refused`];
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    const refusals: Readonly<Record<string, Outcome>> = {
      "key-refused": "key refused",
      "proof-invalid": "proof refused",
    };
    return [refusals[error.code] ?? "error", error.message];
  }
}

const found = process.argv
  .slice(2)
  .map((directory) => vectorsIn(resolve(process.env.INIT_CWD ?? ".", directory)));
const [vectors, unused] = [found.flatMap((one) => one.vectors), found.flatMap((one) => one.unused)];
if (found.length === 0 || found.some((one) => one.vectors.length === 0)) {
  console.error(
    "Usage: npm run trial -- conformance DIR…, where each DIR has keys and proofs as test/conformance/README.md describes.",
  );
  process.exit(2);
}
// Keep the replicas awake so that the election count is meaningful. Verifying proofs doesn't keep them awake.
// Idle replicas send no heartbeats, so a stall would go unnoticed, and an eviction would start a new term
// without any stall.
const cluster = await startCluster(
  { variables: { SLEEP_AFTER_MS: "0" } },
  new URL("../support/noir-worker.ts", import.meta.url),
);
try {
  await ready(cluster);
  const client = createClient({ url: cluster.url });
  const term = async (): Promise<number> => (await client.cluster.get()).term ?? Number.NaN;
  const firstTerm = await term();
  let wrong = 0;
  for (const [i, vector] of vectors.entries()) {
    const [outcome, reason] = await run(client, `vector-${i}`, vector);
    if (outcome !== vector.expected) wrong++;
    const judgement = outcome === vector.expected ? "ok" : `WRONG, expected ${vector.expected}:`;
    console.log(`${judgement} ${outcome.padEnd(13)} ${vector.name}${reason && ` (${reason})`}`);
  }
  for (const file of unused) console.log(`-- not a vector of a supported system: ${file}`);
  console.log(`${vectors.length - wrong} of ${vectors.length} vectors gave the expected result.`);
  const elections = (await term()) - firstTerm;
  console.log(`Elections meanwhile: ${elections}.`);
  process.exitCode = wrong === 0 && elections === 0 ? 0 : 1;
} finally {
  await cluster.stop();
}
