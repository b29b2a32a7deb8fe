import { expect, test } from "vitest";
import type { Overview } from "../../src/api/overview.ts";
import { circuitRows } from "../../src/dashboard/model/circuits.ts";
import { overviewOf } from "./overviews.ts";

const circuit = {
  source: "registered",
  name: "constructor",
  vk_hash: "",
  system: "plonk",
  paused: true,
} as const;
const rowWith = (more: Partial<Overview>) => circuitRows([circuit], overviewOf(more))[0];

test("a circuit that is absent from a complete overview is shown as idle and not paused", () => {
  expect(rowWith({ circuits: {} })).toMatchObject({ kind: "PLONK", paused: false, load: { waiting: 0 } });
});

test("numbers that are hidden or omitted are not shown as 0", () => {
  for (const seen of [{}, { circuits: {}, circuits_omitted: 1 }])
    expect(rowWith(seen)).toMatchObject({ paused: true, load: undefined });
});
