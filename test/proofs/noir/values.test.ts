import { expect, test } from "vitest";
import { publicInputs } from "../../../src/proofs/systems/noir/values.ts";

const field = { kind: "field" } as const;
const abi = {
  parameters: [
    { name: "root1", type: field, visibility: "public" },
    { name: "root2", type: field, visibility: "private" },
  ],
  return_type: { abi_type: field, visibility: "public" },
} as never;

test("a misspelled parameter or expected value gets a suggestion", () => {
  expect(() => publicInputs(abi, { rot1: 1 })).toThrow('did you mean "root1" instead of "rot1"?');
  expect(() => publicInputs(abi, { root1: 1 }, { retrun: 1 })).toThrow('did you mean "return"?');
});

test("another parameter isn't mistaken for a typo", () => {
  expect(() => publicInputs(abi, { root2: 1 })).toThrow(/is missing$/);
});
