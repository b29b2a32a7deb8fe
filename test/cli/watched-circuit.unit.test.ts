import { expect, test } from "vitest";
import { parseWatched } from "../../cli/reload/watched-circuit.ts";

test("--watch names a circuit after its key, unless a name is given", () => {
  expect(parseWatched(["build/n=8/age.zkey", "vote=out/final.zkey"])).toEqual([
    { name: "age", zkey: "build/n=8/age.zkey" },
    { name: "vote", zkey: "out/final.zkey" },
  ]);
});

test.each([
  [["age.circom"], ".zkey file"],
  [["merkle.zkey"], "built-in"],
  [["my circuit.zkey"], "valid circuit name"],
  [["a/final.zkey", "b/final.zkey"], "NAME=b/final.zkey"],
])("--watch rejects %j", (values, advice) => {
  expect(() => parseWatched(values)).toThrow(advice);
});
