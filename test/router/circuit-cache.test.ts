import { expect, test } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { circuitNamed, circuitsNamed } from "../../src/router/circuits/lookup.ts";
import { bodyMemory } from "../../src/router/request/body-memory.ts";
import { recorded } from "../circuits/index.ts";

test.each([
  [0, 10],
  [900_000, 11],
])(
  "with %i bytes of padding per key, fetching ten circuits and refetching the first takes %i reads",
  async (bytes, expected) => {
    const verifyingKey = { ...recorded("nopub").verifying_key, comment: "x".repeat(bytes) };
    const definition = { system: "groth16", verifying_key: verifyingKey, signals: [] };
    let reads = 0;
    const read = async ({ name }: { name: string }) => {
      reads++;
      return { ok: true, value: { result: { name, vk_hash: "", definition } } };
    };
    const context = { configuration: {}, cluster: { read } } as unknown as Parameters<typeof circuitNamed>[0];
    for (let i = 0; i <= 10; i++) await circuitNamed(context, `key-${bytes}-${i % 10}`);
    expect(reads).toBe(expected);
  },
);

test("a batch limits the total size of its verifying keys, and rejects the items over the limit", async () => {
  const verifyingKey = { ...recorded("nopub").verifying_key, comment: "x".repeat(900_000) };
  const definition = { system: "groth16", verifying_key: verifyingKey, signals: [] };
  const names = Array.from({ length: 30 }, (_, i) => `batch-${i}`);
  const hashes = Object.fromEntries(names.map((name) => [name, "hash"]));
  const read = async ({ name }: { name?: string }) => ({
    ok: true,
    value: { result: name === undefined ? hashes : { name, vk_hash: "hash", definition } },
  });
  const configuration = parseConfiguration({});
  const [memory, other] = [bodyMemory(configuration, false), bodyMemory(configuration, false)];
  const context = { configuration, cluster: { read, readForWrite: read }, memory } as unknown as Parameters<
    typeof circuitsNamed
  >[0];
  const found = await circuitsNamed(context, new Set(names));
  const results = Array.from(
    found.ok ? found.value.values() : [],
    (circuit) => circuit.ok || circuit.problem.code,
  );
  expect(results).toEqual([...Array(27).fill(true), ...Array(3).fill("too-large")]);

  // No other heavy request runs while the batch holds its keys.
  const waiting = other.weighAsHeaviest();
  expect(await Promise.race([waiting, new Promise((resolve) => setImmediate(resolve, "waiting"))])).toBe(
    "waiting",
  );
  memory.release();
  expect(await waiting).toBe(true);
  other.release();
});
