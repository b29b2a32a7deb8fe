/** The memory that the proofs of a pool share. */
import { setImmediate } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { Machine } from "../../worker-sim/pool/machine.ts";

const GB = 1e9;
const { signal } = new AbortController();

test("the limit of a cgroup counts", () => {
  vi.spyOn(process, "constrainedMemory").mockReturnValueOnce(0.5 * GB);
  expect(new Machine().room(0.1 * GB)).toBe(4);
});

test("a large proof waits for memory, runs alone, and is not passed by small ones", async () => {
  const machine = new Machine({ memory_gb: 4 });
  const begun: number[] = [];
  const proofs = [1, 5, 2].map((gb) => machine.enter(gb * GB, signal).finally(() => begun.push(gb)));
  for (const [index, proof] of proofs.entries()) {
    await setImmediate();
    expect(begun).toEqual([1, 5, 2].slice(0, index + 1));
    (await proof)();
  }
});

test("a proof that cannot fit is left to another machine", async () => {
  await expect(new Machine({ memory_gb: 4 }).enter(9 * GB, signal)).rejects.toMatchObject({
    code: "out-of-memory",
    fault: "machine",
  });
});
