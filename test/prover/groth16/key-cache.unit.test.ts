import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { KeyCache } from "../../../prover/runtime/key-cache.ts";
import { circuitFiles } from "../../circuits/index.ts";

const { zkey } = circuitFiles("bits");
const loaded = await loadKey(zkey, await readProvingKey(zkey));
/** Slightly more than the size of the loaded key. */
const KEY_BYTES = 260_000;
const msmSizes = Object.entries({ A: 1, B: 1, C: 1, H: 1_024 });

function open(spareBytes: number) {
  const memory = { spare_bytes: spareBytes };
  const keys = new KeyCache(() => memory.spare_bytes);
  onTestFinished(() => keys.close());
  /** Simulates a proof. Returns the key on a cache hit, or undefined if it had to be read. */
  async function prove(path: string) {
    const use = await keys.begin(path);
    let wasRead = false;
    const key = await keys.load(use, async () => {
      wasRead = true;
      return loaded;
    });
    keys.count(path, msmSizes);
    keys.end(use);
    return wasRead ? undefined : (key as typeof loaded);
  }
  /**
   * Simulates one proof per letter of `paths`, using the letter as the key's path. Returns the letters that
   * were cache hits.
   */
  async function hits(paths: string): Promise<string> {
    let found = "";
    for (const path of paths) if (await prove(path)) found += path;
    return found;
  }
  return { keys, memory, prove, hits };
}

test("keys stay loaded, and the least recently used one is evicted when a proof needs its memory", async () => {
  const { memory, hits } = open(4 * KEY_BYTES);
  expect([await hits("abc"), await hits("abc")]).toEqual(["", "abc"]);
  memory.spare_bytes = 2 * KEY_BYTES;
  expect(await hits("cba")).toBe("cb");
});

test("a key stays loaded after a canceled proof, and after a snarkjs proof if memory allows", async () => {
  const { keys, prove } = open(Infinity);
  await prove("a");
  keys.end(await keys.begin("a"));
  keys.end(await keys.begin(undefined));
  expect(await prove("a")).toBe(loaded);
});

test("concurrent proofs load their shared key once, and a waiting proof restarts the load if it is canceled", async () => {
  const { keys } = open(0);
  const reads: PromiseWithResolvers<typeof loaded>[] = [];
  function read() {
    reads.push(Promise.withResolvers());
    return reads.at(-1)?.promise ?? expect.unreachable();
  }
  const proofs = Promise.allSettled([1, 2, 3, 4].map(async () => keys.load(await keys.begin("a"), read)));
  await setImmediate();
  expect(reads).toHaveLength(1);
  reads[0]?.reject("cancelled");
  await setImmediate();
  reads[1]?.resolve(loaded);
  expect(reads).toHaveLength(2);
  expect((await proofs).map((proof) => "value" in proof && proof.value === loaded)).toEqual([
    false,
    true,
    true,
    true,
  ]);
});

test("a key that is in use isn't loaded a second time after its circuit is retired", async () => {
  const { keys, prove } = open(Infinity);
  await keys.load(await keys.begin("a"), async () => loaded);
  keys.forget("a");
  expect(await prove("a")).toBe(loaded);
});

test("a heavily used MSM gets precomputed points, which are evicted when memory is low", async () => {
  const { keys, memory, prove } = open(Infinity);
  for (let proof = 0; proof < 200; proof++)
    expect((await prove("a"))?.bases.H.precomputation).toBeUndefined();
  const isPrecomputed = async () => (await prove("a"))?.bases.H.precomputation !== undefined;
  await expect.poll(isPrecomputed, { timeout: 110_000, interval: 1 }).toBe(true);
  expect((await prove("a"))?.bases.A.precomputation).toBeUndefined();
  const running = await keys.begin("a");
  await keys.load(running, expect.unreachable);
  await prove("idle");
  memory.spare_bytes = 2 * KEY_BYTES;
  // The next proof has to wait, because the precomputed points can't be freed while the running proof still
  // uses them.
  const next = prove("a");
  expect(await Promise.race([next, setImmediate("waits")])).toBe("waits");
  keys.end(running);
  const key = await next;
  expect([key?.terms === loaded.terms, key?.bases.H.precomputation]).toEqual([true, undefined]);
  // Evicting the precomputed points freed enough memory, so the idle key is still cached.
  expect((await prove("idle")) === loaded).toBe(true);
});
