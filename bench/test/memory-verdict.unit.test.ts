import { expect, test } from "vitest";
import { leaksOf, type Usage } from "../memory/verdict.ts";

const usage = (heapMb: number): Usage => ({ heap_mb: heapMb, resident_mb: 200, descriptors: 30 });
const samples = (heapAt: (nth: number) => number) =>
  Array.from({ length: 24 }, (_, nth) => usage(heapAt(nth)));

test("doesn't report warm-up growth or a single outlier as a leak", () => {
  const loaded = samples((nth) => (nth === 23 ? 90 : Math.min(20, 5 * nth)));
  expect(leaksOf(loaded, usage(20))).toEqual([]);
});

test("reports steady growth as a leak, even if the memory is freed when idle", () => {
  const loaded = samples((nth) => 20 + nth);
  expect(leaksOf(loaded, usage(20))).toEqual(["heap_mb rose by 11.0 in the second half"]);
});

test("reports memory that is still held when idle as a leak", () => {
  const loaded = samples((nth) => (nth < 12 ? 20 : 30));
  expect(leaksOf(loaded, usage(30))).toEqual(["heap_mb is 10.0 higher when idle than in the second quarter"]);
});

test("the leak check fails if there are too few samples", () => {
  expect(leaksOf([], usage(20))).not.toEqual([]);
});
