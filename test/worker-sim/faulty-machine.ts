/**
 * Simulates a faulty machine by tampering with the jobs sent to this process's proving threads. The provers
 * themselves are real.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { Piscina } from "piscina";
import { onTestFinished, vi } from "vitest";
import type { ThreadRequest } from "../../worker-sim/prover/thread-job.ts";

export type RequestWithInput = Extract<ThreadRequest, { readonly input: unknown }>;

/** Applies `change` to every job with an input that is sent to a proving thread, until the test ends. */
export function interceptThreadJobs(change: (order: RequestWithInput) => ThreadRequest): void {
  const { run } = Piscina.prototype;
  const spy = vi.spyOn(Piscina.prototype, "run").mockImplementation(function (this: Piscina, order, options) {
    return run.call(this, "input" in order ? change(order) : order, options);
  });
  onTestFinished(() => spy.mockRestore());
}

/** Returns a `.wtns` file with one bit of its last element flipped. */
export function withFlippedBit(witness: Uint8Array, bit: number): Buffer {
  const content = Buffer.from(witness);
  const at = content.length - 32 + (bit >> 3);
  content.writeUInt8(content.readUInt8(at) ^ (1 << (bit & 7)), at);
  return content;
}

/**
 * Simulates bad RAM by flipping a different witness bit in each of the next `count` proofs that use a witness
 * file. The original file stays intact.
 */
export function corruptProofs(count: number): void {
  let corrupted = 0;
  interceptThreadJobs((order) => {
    const path = order.task_files?.witness;
    if (path === undefined || corrupted === count) return order;
    const witness = `${path}.${corrupted}`;
    writeFileSync(witness, withFlippedBit(readFileSync(path), corrupted++));
    return { ...order, task_files: { witness } };
  });
}
