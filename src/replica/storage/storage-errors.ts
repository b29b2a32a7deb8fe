/**
 * Decides what a storage error means for an instance. Every such error passes through here, so the decision
 * doesn't depend on whether a caller catches it, or a promise hides it.
 *
 * An error is fatal if the state may have changed, which is the case during a write and during an event of
 * the engine. Any other error interrupts a pure query, and fails only its request. Damage to anything except
 * the records is always fatal, because the replica can no longer trust its log and vote.
 */
import { Damage, isRecordDamage } from "./damage.ts";

type Scope = "query" | "event" | "tolerated";

export interface StorageListener {
  /** Called at the first fatal error, before it is thrown. */
  readonly failed?: (error: unknown) => void;
  /** Called whenever a damaged record is read. */
  readonly damaged?: (damage: Damage) => void;
}

export class StorageErrors {
  readonly #listener: StorageListener;
  readonly #raised = new WeakSet<object>();
  #scope: Scope = "query";
  #fatal: unknown;

  constructor(listener: StorageListener = {}) {
    this.#listener = listener;
  }

  /** The first fatal error, if there has been one. */
  get fatal(): unknown {
    return this.#fatal;
  }

  throwIfFatal(): void {
    if (this.#fatal !== undefined) throw this.#fatal;
  }

  /** Whether an error came from storage, as opposed to the state machine that it propagated through. */
  includes(error: Error): boolean {
    return this.#raised.has(error);
  }

  /** Runs `work`, which may change the state. Throws after a storage error, even if `work` has caught it. */
  inEvent(work: () => void): void {
    this.#within("event", work);
    this.throwIfFatal();
  }

  /** Runs `work` for a caller that recovers from storage errors. They are thrown as usual, but aren't fatal. */
  tolerated<Result>(work: () => Result): Result {
    return this.#within("tolerated", work);
  }

  /** Records and throws a storage error. */
  raise(error: unknown, { isWrite = false } = {}): never {
    if (error instanceof Error) this.#raised.add(error);
    if (isRecordDamage(error)) this.#listener.damaged?.(error);
    const mayHaveChanged = this.#scope === "event" || (isWrite && this.#scope === "query");
    const isFatal = mayHaveChanged || (error instanceof Damage && error.part !== "records");
    if (isFatal && this.#fatal === undefined) {
      this.#fatal = error;
      this.#listener.failed?.(error);
    }
    throw error;
  }

  #within<Result>(scope: Scope, work: () => Result): Result {
    const outer = this.#scope;
    this.#scope = scope;
    try {
      return work();
    } finally {
      this.#scope = outer;
    }
  }
}
