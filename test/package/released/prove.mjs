import { groth16 } from "snarkjs";
import { runPool } from "troika/pool";

const ending = new AbortController();
process.once("SIGTERM", () => ending.abort());

await runPool({
  url: process.env.TROIKA_URL ?? "http://localhost:8080",
  token: process.env.TROIKA_TOKEN,
  signal: ending.signal,
  circuits: {
    async preimage({ input: { preimage, context } }) {
      const input = { preimage, context };
      const { proof, publicSignals } = await groth16.fullProve(input, "preimage.wasm", "preimage.zkey");
      return { proof, public_inputs: publicSignals };
    },
  },
});
process.exit(); // snarkjs keeps threads
