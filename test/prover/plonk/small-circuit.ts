/** A small PLONK circuit, ways to damage its key and witness, and a measurement of memory. */

import { readFileSync, writeFileSync } from "node:fs";
import { vi } from "vitest";
import { loadWitness } from "../../../prover/common/reading.ts";
import { PLONK_SECTION, readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadPlonkKey } from "../../../prover/plonk/key.ts";
import { proveUnchecked } from "../../../prover/runtime/protocols.ts";
import { estimateOf } from "../../../worker-sim/prover/memory-estimate.ts";
import { handleJob } from "../../../worker-sim/prover/thread/main.ts";
import type { ThreadJob } from "../../../worker-sim/prover/thread-job.ts";
import { startSnarkjs } from "../../worker-sim/snarkjs.ts";
import { changedSections, directory } from "../groth16/changed-keys.ts";
import { type Circuit, circuitMaker } from "./circuits.ts";

export const BUILT_IN = { rapidsnark: false, built_in: true };

await startSnarkjs();
export const make = circuitMaker(directory, 9);
/** A small circuit with 12 witness signals and 2 additions. */
export const small = await make({ gates: 6, publics: 1, sums: [4] }, 1);

export type SectionOf = (name: keyof typeof PLONK_SECTION | "header") => Buffer;
export const changed = (change: (section: SectionOf) => unknown) =>
  changedSections(small.zkey, PLONK_SECTION, change);
export const jobWith = (zkey: string): ThreadJob => ({ ...small.job, task_id: zkey, files: { zkey } });
/**
 * Runs a proving thread's code in the current thread, because `npm run mutate` can't inject faults into other
 * threads. This always proves with snarkjs.
 */
export const inThisThread = (job: ThreadJob, isFallback = false) =>
  handleJob({ ...job, operation: "prove-with-snarkjs", cores: 1, is_fallback: isFallback });
export const flip = (bytes: Buffer, at: number) => bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);

export function swap(bytes: Buffer, at: number, length: number): void {
  const [first, second] = [bytes.subarray(at, at + length), bytes.subarray(at + length, at + 2 * length)];
  Buffer.concat([second, first]).copy(bytes, at);
}

export function withWrongWitness({ job, witness }: Circuit): ThreadJob {
  const content = readFileSync(witness);
  flip(content, content.length - 32);
  writeFileSync(`${witness}.wrong`, content);
  return { ...job, task_files: { witness: `${witness}.wrong` } };
}

export const ALONE = { cores: () => 1, offer() {} };

/**
 * Returns the result of `run`, and the total size of the Float64Arrays and Uint32Arrays that it allocated.
 */
async function withAllocations<Result>(run: () => Result): Promise<[Awaited<Result>, number]> {
  const buffers = new Set<ArrayBufferLike>();
  for (const name of ["Float64Array", "Uint32Array"] as const) {
    function construct(Real: typeof Float64Array, parameters: unknown[]) {
      const array = Reflect.construct(Real, parameters);
      buffers.add(array.buffer);
      return array;
    }
    vi.stubGlobal(name, new Proxy<object>(globalThis[name], { construct }));
  }
  try {
    return [await run(), [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)];
  } finally {
    vi.unstubAllGlobals();
  }
}

/** Returns a circuit's memory reservation, and the bytes that loading its key and proving allocate. */
export async function measureMemory({ zkey, witness }: Circuit) {
  const header = await readProvingKey(zkey);
  const { demand } = await estimateOf({ zkey }, BUILT_IN);
  const key = await loadPlonkKey(zkey, header);
  const prove = async () => proveUnchecked(key, await loadWitness(witness, header), ALONE);
  const [, loadBytes] = await withAllocations(() => loadPlonkKey(zkey, header));
  const [, proofBytes] = await withAllocations(prove);
  return { demand, loadBytes, proofBytes };
}
