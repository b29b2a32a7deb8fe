/**
 * A program that was written for snarkjs, and knows nothing of Troika. It tells its users which rule their input
 * breaks by matching circom's trace.
 */
import * as snarkjs from "snarkjs";

const RULES = { "T:2": "the secret is unlucky" };

async function prove(prover, input) {
  let timer;
  const timeout = new Promise((_, reject) => {
    timer = setTimeout(reject, 120_000, new Error("timed out"));
  });
  try {
    const { proof, publicSignals } = await Promise.race([
      prover.fullProve(input, "mul.wasm", "mul.zkey"),
      timeout,
    ]);
    return `proved ${publicSignals} with ${proof.protocol}`;
  } catch (error) {
    if (!(error instanceof Error) || !error.message.includes("Assert Failed")) throw error;
    const [, template, line] = /Error in template (\w+)_\d+ line: (\d+)/.exec(error.message) ?? [];
    return `rejected: ${RULES[`${template}:${line}`] ?? error.message}`;
  } finally {
    clearTimeout(timer);
  }
}

let calls = 0;
const counted = {
  ...snarkjs.groth16,
  fullProve(...args) {
    calls++;
    return snarkjs.groth16.fullProve(...args);
  },
};
const fake = { fullProve: async () => ({ proof: { protocol: "a fake" }, publicSignals: ["0"] }) };

console.log(await prove(counted, { p: 9, s: 10n }));
console.log(await prove(counted, { p: 9, s: 13 }));
console.log(await prove(fake, {}));
console.log("calls:", calls);
await globalThis.curve_bn128?.terminate();
