#!/usr/bin/env node
// A drop-in replacement for rapidsnark's `prover` command that generates the proof on a cluster.
import { writeFileSync } from "node:fs";
import { groth16 } from "troika/snarkjs";

const paths = process.argv.slice(2);
if (paths.length !== 4) {
  console.error("Usage: prover.mjs <circuit.zkey> <witness.wtns> <proof.json> <public.json>");
  process.exit(1);
}
const [zkey, witness, proofFile, publicFile] = paths;
try {
  const { proof, publicSignals } = await groth16.prove(zkey, witness);
  writeFileSync(proofFile, JSON.stringify(proof));
  writeFileSync(publicFile, JSON.stringify(publicSignals));
} catch (error) {
  console.error(`Error: ${error.message}`);
  process.exitCode = 1;
}
