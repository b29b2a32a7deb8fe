/** Tests how a pool shares its memory among proofs. */
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { type Demand, Machine } from "../../worker-sim/machine/admission-control.ts";
import { lockOneOf } from "../../worker-sim/machine/locks.ts";

const GB = 1e9;
const { signal } = new AbortController();

test("the cgroup's memory limit is respected", () => {
  vi.spyOn(process, "constrainedMemory").mockReturnValueOnce(0.5 * GB);
  expect(new Machine().room({ bytes: 0.1 * GB })).toBe(4);
});

test("a large proof waits for memory, runs alone, and isn't overtaken by small ones", async () => {
  const machine = new Machine({ memory_gb: 4 });
  const begun: number[] = [];
  const proofs = [1, 5, 2].map((gb) =>
    machine.enter({ bytes: gb * GB }, signal).finally(() => begun.push(gb)),
  );
  for (const [index, proof] of proofs.entries()) {
    await setImmediate();
    expect(begun).toEqual([1, 5, 2].slice(0, index + 1));
    (await proof).leave();
  }
});

test("a proof that can't fit in memory fails as a machine fault, so that another machine can try it", async () => {
  await expect(new Machine({ memory_gb: 4 }).enter({ bytes: 9 * GB }, signal)).rejects.toMatchObject({
    code: "out-of-memory",
    fault: "machine",
  });
});

function builtIn(zkey: string, keyGb: number, ownGb: number, fallbackGb = 4 * keyGb): Demand {
  return { bytes: ownGb * GB, built_in: { zkey, key_bytes: keyGb * GB, fallback_bytes: fallbackGb * GB } };
}

const isWaiting = (promise: Promise<unknown>) =>
  Promise.race([promise.then(() => false), setImmediate(true)]);

test("proofs that share a key reserve the key's memory only once", async () => {
  const machine = new Machine({ memory_gb: 8 }, 1 * GB);
  const [a, b] = [builtIn("a", 3, 1), builtIn("b", 3, 1)];
  expect(machine.room(a)).toBe(4);
  const proofs = [await machine.enter(a, signal), await machine.enter(a, signal)];
  expect([machine.spare_bytes / GB, machine.room(a), machine.room(b)]).toEqual([2, 2, 0]);
  proofs[0]?.leave();
  expect(machine.spare_bytes / GB).toBe(3);
  proofs[1]?.leave();
  expect(machine.spare_bytes / GB).toBe(7);
});

test("a built-in proof that needs more memory than the machine has is rejected", () => {
  const limit = vi.spyOn(process, "constrainedMemory").mockReturnValue(1 * GB);
  onTestFinished(() => limit.mockRestore());
  const machine = new Machine();
  machine.assertFits(builtIn("a", 0.6, 0.3));
  expect(() => machine.assertFits(builtIn("a", 0.8, 0.4))).toThrow(
    "a proof needs about 1.2 GB and the pool itself 0 MB, but this pool has 800 MB (MEMORY_GB)",
  );
});

test("proofs waiting for the fallback prover release their memory, and then run one at a time ahead of new proofs", async () => {
  const machine = new Machine({ memory_gb: 5 });
  const enter = () => machine.enter(builtIn("a", 1, 1), signal);
  const [first, second, good] = [await enter(), await enter(), await enter()];
  const fallbacks = [first.fallBack(), second.fallBack()];
  const later = enter();
  const waiting = () => Promise.all([...fallbacks, later].map(isWaiting));
  expect(await waiting()).toEqual([true, true, true]);
  good.leave();
  expect(await waiting()).toEqual([false, true, true]);
  first.leave();
  expect(await waiting()).toEqual([false, false, true]);
  second.leave();
  expect(await waiting()).toEqual([false, false, false]);
});

test("a proof waiting for disk space lends its memory to a fallback proof, and resumes ahead of new proofs", async () => {
  const machine = new Machine({ memory_gb: 5 });
  const enter = () => machine.enter(builtIn("a", 1, 1), signal);
  const [wrong, blocked] = [await enter(), await enter()];
  const fallback = wrong.fallBack();
  expect(await isWaiting(fallback)).toBe(true);
  blocked.suspend();
  expect(await isWaiting(fallback)).toBe(false);
  const later = machine.enter(builtIn("b", 2, 2), signal);
  const resumed = blocked.resume();
  expect(await isWaiting(resumed)).toBe(true);
  wrong.leave();
  expect(await Promise.all([resumed, later].map(isWaiting))).toEqual([false, true]);
  blocked.leave();
  await later;
});

test("a proof is rejected if it doesn't fit in memory together with the pool itself", () => {
  const limit = vi.spyOn(process, "constrainedMemory").mockReturnValue(GB);
  onTestFinished(() => limit.mockRestore());
  expect(() => new Machine({}, 0.2 * GB).assertFits(builtIn("a", 0.6, 0.3))).toThrow("a proof needs about");
});

test("a canceled fallback doesn't block other proofs", async () => {
  const machine = new Machine({ memory_gb: 5 });
  const [demand, abort] = [builtIn("a", 1, 1), new AbortController()];
  await machine.enter(demand, signal);
  const wrong = await machine.enter(demand, abort.signal);
  const [fallback, later] = [wrong.fallBack(), machine.enter(demand, signal)];
  abort.abort();
  await expect(fallback).rejects.toMatchObject({ name: "AbortError" });
  wrong.leave();
  await later;
  expect(machine.spare_bytes / GB).toBe(2);
});

// This guards against a deadlock. If each of two pools had a fallback stuck behind a proof that is waiting
// for the other pool's lock, neither pool would ever release its lock.
test.runIf(process.platform === "linux")(
  "a fallback isn't blocked by a proof that is waiting for another pool's lock",
  async () => {
    const machine = new Machine({ memory_gb: 5, max_proofs: 2 });
    const [demand, abort] = [builtIn("a", 1, 1), new AbortController()];
    const wrong = await machine.enter(demand, abort.signal);
    const unlock = await lockOneOf(["proof-0", "proof-1"], signal);
    onTestFinished(() => abort.abort());
    const later = machine.enter(demand, abort.signal);
    const fallback = wrong.fallBack();
    expect(await isWaiting(fallback).finally(unlock)).toBe(false);
    expect([await isWaiting(later), machine.spare_bytes / GB]).toEqual([true, 1]);
    wrong.leave();
    const { leave } = await later;
    expect(machine.spare_bytes / GB).toBe(3);
    leave();
  },
);

test("an attempt fails with no-proof if the fallback prover needs more memory than the pool has", async () => {
  const proof = await new Machine({ memory_gb: 4.5 }, 1 * GB).enter(builtIn("a", 1, 1), signal);
  await expect(proof.fallBack()).rejects.toMatchObject({
    code: "no-proof",
    fault: "task",
    retryable: true,
    message: expect.stringContaining("would need about 5 GB, but it has 4.5 GB"),
  });
});

test("a proof that needs more address space than ulimit -v allows is rejected", () => {
  for (const memoryGb of [2, 8]) {
    const machine = new Machine({ memory_gb: memoryGb, address_bytes: 2 * GB }, 0.5 * GB);
    machine.assertFits(builtIn("a", 1, 0.4));
    for (const demand of [builtIn("a", 2, 1), { bytes: 3 * GB }])
      expect(() => machine.assertFits(demand)).toThrow(
        "needs about 3 GB, but this pool has 2 GB (ulimit -v)",
      );
  }
});
