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

test("--wasm belongs to the --watch before it", () => {
  expect(parseWatched(["a.zkey", "b.zkey", "c.zkey"], [{ path: "out/b.wasm", watchIndex: 1 }])).toEqual([
    { name: "a", zkey: "a.zkey" },
    { name: "b", zkey: "b.zkey", wasm: "out/b.wasm" },
    { name: "c", zkey: "c.zkey" },
  ]);
});

test.each([
  [[{ path: "a.wasm", watchIndex: -1 }], "after the --watch"],
  [["a.wasm", "b.wasm"].map((path) => ({ path, watchIndex: 0 })), "only one --wasm"],
  [[{ path: "https://example.com/a.wasm", watchIndex: 0 }], "path of a .wasm file"],
  [[{ path: "a_js", watchIndex: 0 }], "path of a .wasm file"],
])("--wasm rejects %j", (wasms, advice) => {
  expect(() => parseWatched(["a.zkey"], wasms)).toThrow(advice);
});
