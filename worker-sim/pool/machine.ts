/** What the workers of a pool share: the memory, and the number of proofs that the machine may run at a time. */
import { EventEmitter, once } from "node:events";
import { totalmem } from "node:os";
import { lockOneOf } from "../commands/machine-locks.ts";
import { ProverError } from "../prover/prover-error.ts";

/** A proof with snarkjs takes 2.6 to 4 times the size of its proving key. It can follow any proof of the built-in prover, which takes half as much. */
export const MEMORY_PER_KEY_BYTE = 4;
/** The rest is for the system and the pool itself. */
const USABLE_SHARE = 0.8;

/** Returns the machine's memory in bytes, or the cgroup's limit if that is lower. */
export function presentMemory(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Infinity);
}

export interface MachineLimits {
  readonly max_proofs?: number | undefined;
  /** The memory for all proofs together. The default is most of what the machine or the cgroup has. */
  readonly memory_gb?: number | undefined;
}

/** Emits `change` when there may be room for another proof. */
export class Machine extends EventEmitter<{ change: [] }> {
  readonly max_proofs: number | undefined;
  readonly memory_bytes: number;
  /** Proofs wait in order of arrival, so that small ones do not keep a large one waiting. */
  readonly #waiting: symbol[] = [];
  #proofs = 0;
  #bytes = 0;

  constructor({ max_proofs, memory_gb }: MachineLimits = {}) {
    super();
    this.setMaxListeners(0);
    this.max_proofs = max_proofs;
    this.memory_bytes = memory_gb === undefined ? USABLE_SHARE * presentMemory() : memory_gb * 1e9;
  }

  /** The memory that no running proof has reserved. */
  get spare_bytes(): number {
    return this.memory_bytes - this.#bytes;
  }

  /** How many more proofs of this size could begin. One that may not fit runs alone. */
  room(bytes: number): number {
    const fitting = bytes === 0 ? Infinity : Math.floor((this.memory_bytes - this.#bytes) / bytes);
    return Math.min(
      Math.max(fitting, this.#bytes === 0 ? 1 : 0),
      (this.max_proofs ?? Infinity) - this.#proofs,
    );
  }

  /** @throws {ProverError} if a proof of this size must not be tried: the kernel would kill the whole pool, with its other proofs */
  assertFits(bytes: number): void {
    if (bytes <= 2 * this.memory_bytes) return;
    const mb = (count: number) => `${Number((count / 1e6).toPrecision(3))} MB`;
    throw new ProverError(
      "out-of-memory",
      `a proof needs about ${mb(bytes)}, but this pool has ${mb(this.memory_bytes)} (MEMORY_GB)`,
    );
  }

  /** Waits for room. Returns the function to call after the proof. */
  async enter(bytes: number, signal: AbortSignal): Promise<() => void> {
    this.assertFits(bytes);
    if (bytes === 0 && this.max_proofs === undefined) return () => {};
    const ticket = Symbol();
    this.#waiting.push(ticket);
    try {
      while (this.#waiting[0] !== ticket || this.room(bytes) < 1) await once(this, "change", { signal });
      const locks = Array.from({ length: this.max_proofs ?? 0 }, (_, index) => `proof-${index}`);
      const unlock = locks.length === 0 ? undefined : await lockOneOf(locks, signal);
      this.#proofs++;
      this.#bytes += bytes;
      return () => {
        unlock?.();
        this.#proofs--;
        this.#bytes -= bytes;
        this.emit("change");
      };
    } finally {
      this.#waiting.splice(this.#waiting.indexOf(ticket), 1);
      this.emit("change");
    }
  }
}
