import { expect, test } from "vitest";
import { BUILT_IN_NAMES, curveOf, proofSystemOf } from "../../src/api/circuit-text.ts";
import type { Overview } from "../../src/api/overview.ts";
import { circuitRows } from "../../src/dashboard/model/circuits.ts";
import { circuitsOf } from "../../src/proofs/built-in/index.ts";
import { curves } from "../../src/proofs/curves/index.ts";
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

test("a circuit is described by its protocol, and by its curve if its key is known", () => {
  const withKey = { ...circuit, verifying_key: { protocol: "plonk", curve: "bls12381" } };
  expect(circuitRows([withKey], undefined)[0]?.kind).toBe("PLONK on BLS12-381");
  expect(proofSystemOf({ verifying_key: { protocol: "groth16", curve: "bn128" } })).toBe("Groth16 on BN254");
  expect(proofSystemOf({ system: "sp1", wrap: "plonk" })).toBe("SP1 with PLONK on BN254");
});

test("the dashboard knows every built-in circuit and every alias of a curve", () => {
  expect(BUILT_IN_NAMES).toEqual([...circuitsOf({ bench: true }).keys()]);
  const titles = curves.map(({ name, aliases }) => [
    ...new Set([name, ...aliases].map((curve) => curveOf({ verifying_key: { curve } }))),
  ]);
  expect(titles).toEqual([["BN254"], ["BLS12-381"]]);
});
