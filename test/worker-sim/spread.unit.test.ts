import { expect, test } from "vitest";
import { spread } from "../../worker-sim/pool/connection/spread.ts";

test("pools spread their first choice evenly over the addresses, and keep the rest as fallbacks", () => {
  const orders = Array.from({ length: 300 }, (_, nth) => spread(["a", "b", "c"], `gpu-${nth}`).join(""));
  const counts = Object.groupBy(orders, (order) => order);
  expect(Object.keys(counts).sort()).toEqual(["abc", "bca", "cab"]);
  for (const { length } of Object.values(counts) as string[][])
    expect(Math.abs(length - 100)).toBeLessThan(25);
});
