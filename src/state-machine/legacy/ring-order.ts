/**
 * The operation index before state machine version 4. It is a single ring, so an operation can be deleted
 * only after all earlier ones.
 */

import type { Instant, OperationEntry, OperationRecord, RingPosition } from "../records.ts";
import { type OperationOrder, operationOf } from "../state/operation-order.ts";
import { bucketsOf, Ring } from "../state/ring-log.ts";
import type { State } from "../state/state.ts";

export class RingOrder implements OperationOrder {
  readonly #state: State;
  readonly #ring: Ring<OperationEntry>;

  constructor(state: State, position: RingPosition, entriesMax: number) {
    this.#state = state;
    this.#ring = new Ring(bucketsOf(state, "operation_order"), entriesMax, position);
  }

  get count(): number {
    const [from, to] = this.#ring.kept;
    return to - from;
  }

  get last_index(): number {
    const [from, to] = this.#ring.kept;
    return from === to ? 0 : this.#ring.entry(to - 1).log_index;
  }

  get stored() {
    return { operation_order: this.#ring.position };
  }

  append(entry: OperationEntry, expiresAt: Instant): void {
    this.#ring.append(entry, expiresAt);
  }

  *after(logIndex: number): Iterable<OperationEntry> {
    const [, to] = this.#ring.kept;
    const first = this.#ring.search((entry) => entry.log_index > logIndex);
    for (let ordinal = first; ordinal < to; ordinal++) yield this.#ring.entry(ordinal);
  }

  expire(forget: (record: OperationRecord) => void): void {
    this.#ring.expire(this.#state.now, (entry) => {
      const record = operationOf(this.#state, entry);
      if (record !== undefined) forget(record);
    });
  }
}
