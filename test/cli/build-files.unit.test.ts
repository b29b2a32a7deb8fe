/** Tests which files are chosen if a directory contains several builds. Released commands rely on the order. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findSymbols, findWasm } from "../../cli/circuits/build-files.ts";

test("a .sym file is found by the key's name first, and a wasm by the circuit's name", () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-builds-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const name of ["age.sym", "age_v2.sym", "age.wasm", "age_v2.wasm"])
    writeFileSync(join(directory, name), "");
  const known = { name: "age", zkey: join(directory, "age_v2_final.zkey") };
  expect(findSymbols(known)).toBe(join(directory, "age_v2.sym"));
  expect(findWasm(known)).toBe(join(directory, "age.wasm"));
});
