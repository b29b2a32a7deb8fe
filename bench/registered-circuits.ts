/**
 * Whether registered circuits slow down submissions: two groups in turn, one of which has 1,000 circuits.
 *
 * `node bench/registered-circuits.ts`
 */
import verifying_key from "../src/proofs/preimage/verifying-key.json" with { type: "json" };
import { burst, httpTo } from "../test/support/generator.ts";
import { startTroika } from "../test/support/troika.ts";
import { median } from "./figure.ts";
import { submitNoop } from "./workloads.ts";

const CIRCUITS = 1_000;
const PAIRS = 12;
const LOAD = { connections: 32, seconds: 1 };

const groups = { with: await startTroika(), without: await startTroika() };
const artifact = { url: "https://files.example/a", sha256: "0".repeat(64), bytes: 1_000_000 };
const definition = {
  system: "groth16",
  signals: [{ name: "digest" }, { name: "context", from: "context" }],
  artifacts: { wasm: artifact, zkey: artifact },
  verifying_key,
};
const http = httpTo(groups.with.url, 8);
const numbers = Array.from({ length: CIRCUITS }, (_, number) => number);
await Promise.all(
  Array.from({ length: 8 }, async () => {
    for (let number = numbers.pop(); number !== undefined; number = numbers.pop())
      await http.put(`/api/v1/circuits/c-${number}`, definition);
  }),
);
await http.close();

const rates = { with: [] as number[], without: [] as number[] };
for (let pair = -1; pair < PAIRS; pair++) {
  const order = pair % 2 === 0 ? (["with", "without"] as const) : (["without", "with"] as const);
  for (const group of order) {
    const connections = httpTo(groups[group].url, LOAD.connections);
    const { count, seconds } = await burst(submitNoop(connections), LOAD);
    await connections.close();
    // The first pair warms up.
    if (pair >= 0) rates[group].push(count / seconds);
  }
}
await Promise.all([groups.with.close(), groups.without.close()]);
const ratios = rates.with.map((rate, pair) => rate / (rates.without[pair] ?? Number.NaN));
console.log(
  `with ${CIRCUITS} circuits ${Math.round(median(rates.with))}/s, without ${Math.round(median(rates.without))}/s; ratio ${median(ratios).toFixed(2)}, from ${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`,
);
