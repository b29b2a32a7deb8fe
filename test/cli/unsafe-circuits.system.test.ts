/** Compiles circomlib 2's templates, and checks that their BN254 constants are found on BLS12-381. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { requireSoundConstants } from "../../cli/circuits/foreign-constants.ts";

const directory = mkdtempSync(join(tmpdir(), "troika-unsafe-"));
const installed = (path: string) => fileURLToPath(new URL(`../../node_modules/${path}`, import.meta.url));
beforeAll(() => cpSync(installed("circomlib/circuits"), join(directory, "lib"), { recursive: true }));
afterAll(() => rmSync(directory, { recursive: true }));

function check(library: string, body: string, level: string): Promise<void> {
  const template = `template T() { signal input a; signal input b; signal output o; ${body} }`;
  const source = `pragma circom 2.1.0; include "lib/${library}.circom"; ${template} component main = T();`;
  writeFileSync(join(directory, "c.circom"), source);
  const args = [installed("circom2/cli.js"), "c.circom", "--r1cs", level, "--prime", "bls12381"];
  execFileSync(process.execPath, args, { cwd: directory, stdio: "ignore" });
  return requireSoundConstants(join(directory, "c.r1cs"));
}

test.for([
  ["Baby Jubjub", "babyjub", "(o, _) <== BabyDbl()(a, b);", "--O1"],
  ["Baby Jubjub", "babyjub", "BabyCheck()(a, b);", "--O2"],
  ["Poseidon", "poseidon", "o <== Poseidon(3)([7, a + 1, a + b]);", "--O2"],
  ["Poseidon", "poseidon_old", "o <== Poseidon(2)([a, b]);", "--O2"],
] as const)("the constants of %s are found in %s: %s %s", async ([name, library, body, level]) => {
  await expect(check(library, body, level)).rejects.toThrow(name);
});

test("MiMC isn't mistaken for them", async () => {
  await expect(check("mimc", "o <== MiMC7(91)(a, b);", "--O1")).resolves.toBeUndefined();
});
