/** Tests the linearizability checker with valid and invalid histories. */
import { describe, expect, test } from "vitest";
import { findNonLinearizable, isLinearizable, type Operation } from "./linearizability.ts";
import { Random } from "./random.ts";

const write = (operation: number, called: number, answered: number): Operation => ({
  operation,
  type: "write",
  key: 1,
  called,
  answered,
});
const read = (result: number, called: number, answered: number): Operation => ({
  operation: 1_000 + called,
  type: "read",
  key: 1,
  called,
  answered,
  result,
});
const compareAndSet = (
  operation: number,
  expected: number,
  result: boolean | undefined,
  called: number,
  answered: number,
): Operation => ({
  operation,
  type: "compare-and-set",
  key: 1,
  expected,
  called,
  answered,
  ...(result !== undefined && { result }),
});

describe("the linearizability checker", () => {
  test("requires sequential operations to take effect in order", () => {
    expect(isLinearizable([write(1, 0, 1), read(1, 2, 3), write(2, 4, 5), read(2, 6, 7)])).toBe(true);
    expect(isLinearizable([write(1, 0, 1), read(0, 2, 3)])).toBe(false);
    expect(isLinearizable([write(1, 0, 1), write(2, 2, 3), read(1, 4, 5)])).toBe(false);
  });

  test("lets a read miss a concurrent write, unless an earlier read has seen it", () => {
    expect(isLinearizable([write(1, 0, 9), read(0, 1, 2), read(1, 3, 4)])).toBe(true);
    expect(isLinearizable([write(1, 0, 9), read(1, 1, 2), read(0, 3, 4)])).toBe(false);
  });

  test("lets an unacknowledged write take effect at any later time, but only once", () => {
    const lost = write(1, 0, Number.POSITIVE_INFINITY);
    expect(isLinearizable([lost, write(2, 1, 2), read(2, 3, 4), read(1, 5, 6)])).toBe(true);
    expect(isLinearizable([lost, write(2, 1, 2), read(1, 3, 4), read(2, 5, 6), read(1, 7, 8)])).toBe(false);
  });

  test("takes the results of compare-and-set into account", () => {
    expect(isLinearizable([compareAndSet(1, 0, true, 0, 1), compareAndSet(2, 0, false, 2, 3)])).toBe(true);
    expect(isLinearizable([compareAndSet(1, 0, true, 0, 1), compareAndSet(2, 0, true, 2, 3)])).toBe(false);
    expect(isLinearizable([compareAndSet(1, 0, true, 0, 5), compareAndSet(2, 0, true, 1, 6)])).toBe(false);
    expect(isLinearizable([compareAndSet(1, 0, undefined, 0, 5), read(1, 1, 2)])).toBe(true);
  });

  test("agrees with a brute-force search of all orderings", () => {
    const random = new Random(7);
    const verdicts = [0, 0];
    for (let round = 0; round < 3_000; round += 1) {
      const history = Array.from({ length: random.between(1, 6) }, (_, number): Operation => {
        const called = random.between(0, 12) * 100 + 2 * number;
        const answered = called + random.between(0, 6) * 100 + 1;
        const kind = random.between(0, 2);
        if (kind === 0) return write(number + 1, called, answered);
        if (kind === 1) return { ...read(random.between(0, 3), called, answered) };
        return compareAndSet(number + 1, random.between(0, 3), random.chance(0.5), called, answered);
      });
      const verdict = isLinearizable(history);
      expect(verdict).toBe(someOrderExplains(history, 0));
      verdicts[verdict ? 1 : 0] = (verdicts[verdict ? 1 : 0] ?? 0) + 1;
    }
    expect(Math.min(...verdicts)).toBeGreaterThan(300);
  });
});

test("the checker returns the history of the key that violates linearizability", () => {
  const writeOfOtherKey = { ...write(5, 0, 1), key: 2 };
  expect(findNonLinearizable([write(1, 0, 1), writeOfOtherKey, read(1, 2, 3)])).toBeUndefined();
  const stale = { ...read(0, 2, 3), key: 2 };
  expect(findNonLinearizable([write(1, 0, 1), writeOfOtherKey, read(1, 2, 3), stale])).toEqual([
    writeOfOtherKey,
    stale,
  ]);
});

/** A brute-force checker that tries every ordering consistent with real time. */
function someOrderExplains(left: readonly Operation[], state: number): boolean {
  if (left.length === 0) return true;
  const firstResponse = Math.min(...left.map(({ answered }) => answered));
  return left.some((operation) => {
    const { type, called, expected, result } = operation;
    const takes = type === "write" || (type === "compare-and-set" && expected === state);
    const fits = type === "write" || result === (type === "read" ? state : takes);
    const rest = left.filter((other) => other !== operation);
    return called <= firstResponse && fits && someOrderExplains(rest, takes ? operation.operation : state);
  });
}
