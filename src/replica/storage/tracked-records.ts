/**
 * A record store that remembers the errors it throws. They propagate through the state machine, and we need
 * to distinguish them from the state machine's own errors.
 */
import type { RecordTypes, Table } from "../../state-machine/record-store.ts";
import { RecordStore } from "./record-store.ts";

export class TrackedRecords extends RecordStore {
  readonly #errors = new WeakSet<Error>();

  threw(error: Error): boolean {
    return this.#errors.has(error);
  }

  override get<T extends Table>(table: T, key: string): RecordTypes[T] | undefined {
    return this.#tracked(() => super.get(table, key));
  }

  override prefetch(table: Table, keys: readonly string[]): void {
    this.#tracked(() => super.prefetch(table, keys));
  }

  override put<T extends Table>(table: T, key: string, record: RecordTypes[T]): void {
    this.#tracked(() => super.put(table, key, record));
  }

  override add<T extends Table>(table: T, key: string, record: RecordTypes[T]): void {
    this.#tracked(() => super.add(table, key, record));
  }

  override delete(table: Table, key: string): void {
    this.#tracked(() => super.delete(table, key));
  }

  #tracked<Result>(access: () => Result): Result {
    try {
      return access();
    } catch (error) {
      if (error instanceof Error) this.#errors.add(error);
      throw error;
    }
  }
}
