/**
 * `node bench/verifiers.ts` measures each verifier's CPU time and longest step in Node. On workerd, it then
 * measures memory use while 1,000 keys pass through the router's cache, and counts elections while the
 * largest keys are validated and used.
 */
import { bls12_381 } from "@noble/curves/bls12-381.js";
import { bn254 as noble } from "@noble/curves/bn254.js";
import { createClient } from "../src/client/index.ts";
import { bbWasm } from "../src/dashboard/build.ts";
import { SIGNALS_MAX } from "../src/proofs/inputs/bounds.ts";
import { compileModule } from "../src/proofs/poseidon/poseidon.ts";
import { circuitDefinition, registeredVerifier } from "../src/proofs/registered/index.ts";
import { keyVerifier } from "../src/proofs/systems/circom/protocol.ts";
import { installBb } from "../src/proofs/systems/noir/bb-wasm.ts";
import { protocols } from "../src/proofs/systems/protocols.ts";
import type { Verdict } from "../src/proofs/verification/malformed.ts";
import type { Steps } from "../src/proofs/verification/steps.ts";
import { type Recorded, recorded, SCHEMES } from "../test/circuits/index.ts";
import { BLS12_381, BN254, runConcurrently } from "../test/proofs/agreement.ts";
import { recorded as recordedNoir } from "../test/proofs/noir/recorded.ts";
import { seeded } from "../test/proofs/random.ts";
import { trapdoor } from "../test/proofs/trapdoor.ts";
import { freePort } from "../test/support/ports.ts";
import { startTroika } from "../test/support/troika.ts";
import { median, rounded } from "./figure.ts";
import { termOf } from "./verified.ts";
import { cpuMs, liveHeapBytes, rssBytes } from "./vitals.ts";

const ROUNDS = 15;
const KEYS = 1_000;

/**
 * Verifies a batch of proofs. Returns the CPU time per proof and the CPU time of the longest step, both in
 * milliseconds.
 */
function timed(
  proofs: number,
  verify: () => Steps<Verdict>,
): { readonly each: number; readonly longest: number } {
  const times: number[] = [];
  function* watched(steps: Steps<Verdict>): Steps<Verdict> {
    for (;;) {
      const before = process.cpuUsage();
      const step = steps.next();
      const { user, system } = process.cpuUsage(before);
      times.push((user + system) / 1_000);
      if (step.done) return step.value;
      yield;
    }
  }
  if (!runConcurrently(Array.from({ length: proofs }, () => watched(verify()))).every(({ valid }) => valid))
    throw new Error("a valid proof was refused");
  return { each: times.reduce((sum, ms) => sum + ms) / proofs, longest: Math.max(...times) };
}

for (const scheme of SCHEMES) {
  const { verifying_key, proof, public_inputs } = recorded("mul", scheme);
  const { mcl, noble } = scheme.curve === "bn128" ? BN254 : BLS12_381;
  for (const curve of [mcl, noble]) {
    const verify = keyVerifier(protocols[scheme.protocol], verifying_key, curve);
    for (const proofs of scheme.protocol === "groth16" ? [1, curve.proofsPerStep] : [1]) {
      const rounds = Array.from({ length: ROUNDS }, () => timed(proofs, () => verify(proof, public_inputs)));
      const [each, longest] = (["each", "longest"] as const).map((name) =>
        rounded(median(rounds.map((round) => round[name]))),
      );
      console.log(
        `${scheme.protocol} on ${scheme.curve}, ${curve === mcl ? "mcl" : "noble"}, ${proofs} at once: ${each} ms a proof, longest step ${longest} ms`,
      );
    }
  }
}

const rssWithoutNoir = process.memoryUsage.rss();
installBb(compileModule(await bbWasm()));
for (const target of ["evm", "noir-recursive"] as const) {
  const { definition, proof, public_inputs } = recordedNoir(target);
  const verify = registeredVerifier(circuitDefinition.parse(definition));
  const times = Array.from({ length: ROUNDS }, () => {
    const began = performance.now();
    if (!verify({ public_inputs }, { proof, public_inputs }).valid)
      throw new Error("a valid proof was refused");
    return performance.now() - began;
  });
  console.log(
    `noir, ${target}: ${rounded(median(times))} ms a proof, the first ${rounded(times[0] ?? 0)} ms`,
  );
}
console.log(`noir: the process grew by ${rounded((process.memoryUsage.rss() - rssWithoutNoir) / 1e6)} MB`);

const inspector = await freePort();
const troika = await startTroika({ SLEEP_AFTER_MS: "0" }, [`--inspector-addr=127.0.0.1:${inspector}`]);
const client = createClient({ url: troika.url });

async function registerAndVerify(
  circuit: string,
  { verifying_key, proof, public_inputs }: Recorded,
): Promise<string> {
  const began = cpuMs(troika.pid);
  await client.circuits.put(circuit, {
    system: "groth16",
    verifying_key,
    signals: [{ name: "s", count: public_inputs.length }],
  });
  const registered = cpuMs(troika.pid);
  if (!(await client.circuits.verify({ circuit, proof, public_inputs })).valid)
    throw new Error(`a valid proof of ${circuit} was refused`);
  return `registration ${registered - began} ms, first proof ${cpuMs(troika.pid) - registered} ms`;
}

try {
  const small = recorded("shapes");
  for (let keys = 1; keys <= KEYS; keys++) {
    await registerAndVerify(`key-${keys}`, small);
    // Retire the circuit. Otherwise the replicas, which share the router's heap, would keep its definition in
    // memory.
    await client.circuits.retire(`key-${keys}`);
    if (keys % 200 !== 0) continue;
    await fetch(`${troika.url}/api/v1/cluster/checkpoint`, { method: "POST" });
    const heap = await liveHeapBytes(inspector);
    console.log(
      `${keys} keys: heap ${rounded(heap / 1e6)} MB, process ${rounded(rssBytes(troika.pid) / 1e6)} MB`,
    );
  }
  for (const curve of [noble, bls12_381]) {
    const { key, prove } = trapdoor(SIGNALS_MAX, 1, curve);
    const random = seeded(1);
    const publicInputs = Array.from({ length: SIGNALS_MAX }, () =>
      String(random.bigBelow(curve.fields.Fr.ORDER)),
    );
    const term = await termOf(troika.url);
    const took = await registerAndVerify(key.curve, {
      verifying_key: { ...key },
      proof: prove(publicInputs),
      public_inputs: publicInputs,
    });
    console.log(
      `${SIGNALS_MAX} full signals on ${key.curve}: ${took}, ${(await termOf(troika.url)) - term} elections`,
    );
  }
} finally {
  await troika.close();
}
