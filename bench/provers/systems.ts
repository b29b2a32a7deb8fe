// Benchmarks the same circuit under three proof systems: Groth16 and PLONK with the built-in prover, and
// FFLONK with snarkjs.

import { type Contender, forkedContender, printComparison, timeInterleaved } from "./compare.ts";
import { CONSTRAINTS_PER_HASH, poseidonJob } from "./poseidon-chain.ts";

export async function compareSystems(hashes: number): Promise<void> {
  const contenders = (["groth16", "plonk", "fflonk"] as const).map((system): Contender => {
    const env = system === "fflonk" ? { GROTH16_PROVER: "snarkjs" } : {};
    return forkedContender(system, new URL("../..", import.meta.url), poseidonJob(hashes, system), env);
  });
  try {
    // The built-in prover's proofs are short, so V8 needs several of them to optimize its code.
    for (const { name, prove } of contenders)
      for (let left = name === "fflonk" ? 1 : 5; left > 0; left--) await prove();
    printComparison(
      `Poseidon, ${CONSTRAINTS_PER_HASH * hashes} constraints`,
      contenders,
      await timeInterleaved(contenders, 1),
    );
  } finally {
    for (const { close } of contenders) await close();
  }
}
