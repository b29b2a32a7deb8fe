import { expect, onTestFinished, test } from "vitest";
import { readProvingKey } from "../../../worker-sim/prover/binary-files.ts";
import { KeptKeys } from "../../../worker-sim/prover/groth16/kept-keys.ts";
import { loadKey } from "../../../worker-sim/prover/groth16/key.ts";
import { circuitFiles } from "../../circuits/index.ts";

const { zkey } = circuitFiles("bits");
const loaded = await loadKey(zkey, await readProvingKey(zkey));
/** The loaded key has a little less. */
const KEY_BYTES = 260_000;
const loads = { A: 1, B: 1, C: 1, H: 1_024 };

function open(spare_bytes: number) {
  const memory = { spare_bytes };
  const keys = new KeptKeys(() => memory.spare_bytes);
  onTestFinished(() => keys.close());
  /** Returns the key that the proof found loaded. */
  function prove(path: string) {
    const use = keys.begin(path);
    keys.end(use, { loaded: use.key ? undefined : loaded, loads });
    return use.key;
  }
  return { keys, memory, prove };
}

test("keys stay loaded, and the least recently used goes when a proof needs its memory", () => {
  const { memory, prove } = open(4 * KEY_BYTES);
  expect([..."abcabc"].map((path) => prove(path) !== undefined)).toEqual([
    false,
    false,
    false,
    true,
    true,
    true,
  ]);
  memory.spare_bytes = 2 * KEY_BYTES;
  expect([..."cba"].map((path) => prove(path) !== undefined)).toEqual([true, true, false]);
});

test("a cancelled proof leaves its key loaded, and so does one of snarkjs while there is room", () => {
  const { keys, prove } = open(Infinity);
  prove("a");
  keys.end(keys.begin("a"), undefined);
  keys.end(keys.begin(undefined), undefined);
  expect(prove("a")).toBe(loaded);
});

test("only the sum that earns a table gets one, no proof waits for it, and it goes when memory is short", async () => {
  const { keys, memory, prove } = open(Infinity);
  for (let proof = 0; proof < 200; proof++) expect(prove("a")?.bases.H.table).toBeUndefined();
  await expect.poll(() => prove("a")?.bases.H.table !== undefined, { timeout: 110_000 }).toBe(true);
  expect(prove("a")?.bases.A.table).toBeUndefined();
  const running = keys.begin("a");
  expect(keys.is_overdrawn).toBe(false);
  prove("idle");
  memory.spare_bytes = 2 * KEY_BYTES;
  const key = prove("a");
  // The table's memory is free only once no proof reads it.
  expect(keys.is_overdrawn).toBe(true);
  keys.end(running, undefined);
  expect([keys.is_overdrawn, prove("idle")]).toEqual([false, undefined]);
  expect([key?.terms === loaded.terms, key?.bases.H.table]).toEqual([true, undefined]);
});
