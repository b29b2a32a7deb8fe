/**
 * Checks that a history of register operations is linearizable, with the algorithm of Wing and Gong and Lowe's
 * cache of visited states. Each key is checked separately. The search is exponential in the number of concurrent
 * operations, so histories of one key must be short. The npm registry has no such checker.
 */

export interface Operation {
  /** Also the value that a write or a successful compare-and-set stores. */
  readonly operation: number;
  readonly type: "write" | "compare-and-set" | "read";
  readonly key: number;
  /** The expected value of a compare-and-set. */
  readonly expected?: number;
  /** When it began and ended; all these numbers are different. */
  readonly called: number;
  /** Infinite for an operation that took effect without an answer. */
  readonly answered: number;
  /** The value read, or whether the compare-and-set succeeded; `undefined` without an answer. */
  readonly result?: number | boolean;
}

/** Longest history of one key. */
export const MOST_OPERATIONS = 60;

const HALF = 30;

interface Event {
  readonly operation: Operation;
  /** Bit of the operation in the set of operations already in order. */
  readonly bit: number;
  /** The answer, for a call. */
  answer: Event | undefined;
  previous: Event | undefined;
  next: Event | undefined;
}

/** A history of one key that is not linearizable, or `undefined` if there is none. */
export function unexplained(operations: readonly Operation[]): readonly Operation[] | undefined {
  const byKey = new Map<number, Operation[]>();
  for (const operation of operations) {
    const others = byKey.get(operation.key);
    if (others === undefined) byKey.set(operation.key, [operation]);
    else others.push(operation);
  }
  for (const history of byKey.values()) {
    if (!isLinearizable(history)) return [...history].sort((a, b) => a.called - b.called);
  }
  return undefined;
}

/** The operations must all be on one key, whose first value is `0`. */
export function isLinearizable(history: readonly Operation[]): boolean {
  if (history.length > MOST_OPERATIONS) {
    throw new Error(`${history.length} operations on one key are more than the search can take`);
  }
  const head = linked(history);
  const seen = new Set<string>();
  const path: { readonly call: Event; readonly before: number }[] = [];
  let state = 0;
  let low = 0;
  let high = 0;
  for (let event = head.next; ; ) {
    if (head.next === undefined) return true;
    if (event?.answer !== undefined) {
      const after = stepped(state, event.operation);
      const bit = event.bit;
      const newLow = bit < HALF ? low | (1 << bit) : low;
      const newHigh = bit < HALF ? high : high | (1 << (bit - HALF));
      const memory = `${newLow},${newHigh},${after}`;
      if (after !== undefined && !seen.has(memory)) {
        seen.add(memory);
        path.push({ call: event, before: state });
        [state, low, high] = [after, newLow, newHigh];
        lift(event);
        event = head.next;
      } else event = event.next;
      continue;
    }
    // The answer of an operation that is not in order yet: an earlier choice was wrong.
    const last = path.pop();
    if (last === undefined) return false;
    state = last.before;
    const { bit } = last.call;
    if (bit < HALF) low &= ~(1 << bit);
    else high &= ~(1 << (bit - HALF));
    unlift(last.call);
    event = last.call.next;
  }
}

/** The value after an operation, or `undefined` if the operation cannot have this result. */
function stepped(state: number, { type, operation, expected, result }: Operation): number | undefined {
  if (type === "write") return operation;
  if (type === "read") return result === undefined || result === state ? state : undefined;
  const takes = state === expected;
  if (result !== undefined && result !== takes) return undefined;
  return takes ? operation : state;
}

function linked(history: readonly Operation[]): Event {
  const events: { readonly at: number; readonly isCall: boolean; readonly event: Event }[] = [];
  history.forEach((operation, bit) => {
    const blank = { operation, bit, answer: undefined, previous: undefined, next: undefined };
    const answer: Event = { ...blank };
    events.push({ at: operation.called, isCall: true, event: { ...blank, answer } });
    events.push({ at: operation.answered, isCall: false, event: answer });
  });
  events.sort((a, b) => (a.at === b.at ? Number(b.isCall) - Number(a.isCall) : a.at < b.at ? -1 : 1));
  const nothing = { operation: -1, type: "read", key: 0, called: 0, answered: 0 } as const;
  const head: Event = {
    operation: nothing,
    bit: -1,
    answer: undefined,
    previous: undefined,
    next: undefined,
  };
  let last = head;
  for (const { event } of events) {
    last.next = event;
    event.previous = last;
    last = event;
  }
  return head;
}

/** Removes a call and its answer from the list. They keep their links, so that they can be inserted again. */
function lift(call: Event): void {
  bridge(call);
  if (call.answer !== undefined) bridge(call.answer);
}

function bridge(event: Event): void {
  if (event.previous !== undefined) event.previous.next = event.next;
  if (event.next !== undefined) event.next.previous = event.previous;
}

function unlift(call: Event): void {
  for (const event of [call.answer, call]) {
    if (event?.previous !== undefined) event.previous.next = event;
    if (event?.next !== undefined) event.next.previous = event;
  }
}
