import { expect, test } from "vitest";
import { spread } from "../../worker-sim/pool/connection/spread.ts";

test("pools begin with each address about equally often, and keep all the others for a failure", () => {
  const orders = Array.from({ length: 300 }, (_, nth) => spread(["a", "b", "c"], `gpu-${nth}`).join(""));
  const counts = Object.groupBy(orders, (order) => order);
  expect(Object.keys(counts).sort()).toEqual(["abc", "bca", "cab"]);
  for (const { length } of Object.values(counts) as string[][])
    expect(Math.abs(length - 100)).toBeLessThan(25);
});
