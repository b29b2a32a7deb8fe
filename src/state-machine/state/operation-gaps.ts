/**
 * Remembers enough about removed operations to tell a reader that it has missed some.
 *
 * For each power of two of lifetime, we keep one "mark": the highest log index of a committed operation that has
 * been removed. A reader whose position is below a mark has missed that operation, and perhaps earlier ones.
 * With a single mark, it couldn't tell a lost ledger entry from an expired three-second claim.
 */
import type { OperationRecord } from "../records.ts";
import type { OperationGap } from "../views.ts";
import { lifetimeLimitOf, queueFor } from "./operation-order.ts";

export class RemovalMarks {
  readonly #marks: Record<string, number>;

  constructor(stored: Readonly<Record<string, number>> = {}) {
    this.#marks = { ...stored };
  }

  /** A copy of the marks, or undefined if there are none. */
  get stored(): Readonly<Record<string, number>> | undefined {
    return Object.keys(this.#marks).length === 0 ? undefined : { ...this.#marks };
  }

  add({ state, log_index, time, expires_at }: OperationRecord): void {
    if (state !== "COMMITTED") return;
    const queue = queueFor(expires_at - time);
    this.#marks[queue] = Math.max(this.#marks[queue] ?? 0, log_index);
  }

  gapsAfter(after: number): OperationGap[] {
    return Object.entries(this.#marks)
      .filter(([, through]) => through > after)
      .map(([queue, through]) => ({
        after,
        through,
        reason: "removed",
        ttl_ms: lifetimeLimitOf(Number(queue)),
      }));
  }
}
