// Without blinding, proofs equal those of snarkjs byte for byte, for every Groth16 key on BN254 of the project.

import { execFile } from "node:child_process";
import { globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { readProvingKey } from "../../../worker-sim/prover/files/binary-files.ts";
import { assertValid } from "../../../worker-sim/prover/built-in/checked.ts";
import { zkeyOf } from "../../../worker-sim/prover/files/built-in-files.ts";
import { supportsAvx2 } from "../../../worker-sim/prover/common/avx2.ts";
import { loadWitness } from "../../../worker-sim/prover/common/reading.ts";
import { loadKey } from "../../../worker-sim/prover/groth16/key.ts";
import { circuitFiles } from "../../circuits/index.ts";
import { expectAgreement, referenceProof, startSnarkjsWithoutBlinding, WITNESSES } from "./agreement.ts";
import { closeHelpers, unblindedProof } from "./on-threads.ts";

const cwd = fileURLToPath(new URL("../../..", import.meta.url));
const keys = globSync(["worker-sim/circuits/*/*.zkey", "test/circuits/made/bn128/*.groth16.zkey"], { cwd });

beforeAll(startSnarkjsWithoutBlinding);
afterAll(closeHelpers);

test.each(keys)("%s", (zkey) => expectAgreement(cwd + zkey, [WITNESSES.random, WITNESSES.edges]), 600_000);

// snarkjs would take long here. The proof of a fitted key is valid only if it is right, and the generator has its own arithmetic.
test("a fitted key with more long scalars than a sparse MSM copies at a time", async () => {
  const folder = mkdtempSync(join(tmpdir(), "troika-agreement-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const prefix = join(folder, "key");
  await promisify(execFile)(
    process.execPath,
    ["bench/provers/fitted-key.ts", prefix, "20000", "--long", "30"],
    { cwd },
  );
  const [zkey, witness] = [`${prefix}.zkey`, `${prefix}.wtns`];
  const header = await readProvingKey(zkey);
  const made = await unblindedProof(await loadKey(zkey, header), await loadWitness(witness, 20_000), 2);
  const { proof, publicSignals } = JSON.parse(made);
  expect(() => assertValid("fitted", header, { proof, public_inputs: publicSignals })).not.toThrow();
}, 600_000);

test("terms of more than 4 GiB reach a helper whole", async () => {
  const { zkey } = circuitFiles("bits");
  const key = await loadKey(zkey, await readProvingKey(zkey));
  // The padding is terms for signal 0, which the prover skips if that signal is 0. They are never written, so they take no memory.
  const padding_bytes = 44 * Math.ceil(2 ** 32 / 44);
  const terms = new SharedArrayBuffer(padding_bytes + key.terms.byteLength);
  new Uint8Array(terms, padding_bytes).set(new Uint8Array(key.terms));
  let signal = 0;
  const { file, expected } = await referenceProof(
    zkey,
    (random) => (signal++ === 0 ? 0n : WITNESSES.random(random)),
    1,
  );
  const witness = await loadWitness(file, key.header.witness_size);
  expect(await unblindedProof({ ...key, terms }, witness, 2)).toBe(expected);
}, 600_000);

// V8's flags hold for a whole process. AVX2 needs the optimising compiler, which would otherwise come too late for one proof.
test.each(["with", "without"])(
  "on 1, 2, 3 and 16 threads, %s AVX2",
  async (mode) => {
    const folder = mkdtempSync(join(tmpdir(), "troika-agreement-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const [zkey, witness] = [zkeyOf({ circuit: "preimage" }), join(folder, "witness.wtns")];
    const { file, expected } = await referenceProof(zkey, WITNESSES.edges, 1);
    writeFileSync(witness, file);
    const script = fileURLToPath(new URL("on-threads.ts", import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [
      "--no-liftoff",
      script,
      zkey,
      witness,
      mode,
    ]);
    expect(JSON.parse(stdout)).toEqual({
      avx2: mode === "with" && supportsAvx2(),
      proofs: Array(8).fill(expected),
    });
  },
  600_000,
);
