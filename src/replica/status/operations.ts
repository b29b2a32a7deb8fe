/** Warns before the store for operations is full. */
import { count } from "../../api/quantities.ts";
import type { OperationSpace } from "../../state-machine/views.ts";

const NEARLY_FULL = 0.8;
/** Payloads rarely fill the store exactly, so it counts as full once the largest one would no longer fit. */
const PAYLOAD_BYTES_MAX = 1024 * 1024;
const ADVICE =
  "delete old operations with `troika operations delete`, or give new ones a shorter ttl_ms (see docs/events.md#space-for-operations)";

export interface OperationWarning {
  readonly text: string;
  readonly isFull: boolean;
}

function usedShare(space: OperationSpace): number {
  return Math.max(space.count / space.count_max, space.bytes / space.bytes_max);
}

/**
 * @param stored The space that is in use.
 * @param live Estimates that space without expired and deleted operations. An idle cluster doesn't remove
 *   them, but they make way for new operations. This reads from storage, so we call it only if it matters.
 */
export function operationWarning(
  stored: OperationSpace,
  live: () => OperationSpace,
): OperationWarning | undefined {
  if (usedShare(stored) < NEARLY_FULL) return undefined;
  const space = live();
  const share = usedShare(space);
  if (share < NEARLY_FULL) return undefined;
  const isFull = space.count >= space.count_max || space.bytes + PAYLOAD_BYTES_MAX > space.bytes_max;
  const limit =
    share === space.count / space.count_max
      ? `${count(space.count_max)} operations`
      : `${space.bytes_max / 2 ** 20} MiB of payloads`;
  const state = isFull
    ? `is full (${limit}), so new operations fail`
    : `is ${Math.floor(100 * share)}% full, and new operations will fail at ${limit}`;
  return { text: `the store for operations ${state}: ${ADVICE}`, isFull };
}
