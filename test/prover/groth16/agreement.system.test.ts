// Checks that unblinded proofs match snarkjs's byte for byte, for every BN254 Groth16 key in the repository.

import { execFile } from "node:child_process";
import { globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { supportsAvx2 } from "../../../prover/common/avx2.ts";
import { CURVE_NAMES } from "../../../prover/common/curve-parameters.ts";
import { loadWitness } from "../../../prover/common/reading.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { isValid } from "../../../prover/runtime/checked.ts";
import { zkeyOf } from "../../../worker-sim/prover/files/built-in-files.ts";
import { circuitFiles } from "../../circuits/index.ts";
import { expectAgreement, referenceProof, startSnarkjsWithoutBlinding, WITNESSES } from "./agreement.ts";
import { closeHelpers, unblindedProof } from "./on-threads.ts";

const cwd = fileURLToPath(new URL("../../..", import.meta.url));
const keys = globSync(["worker-sim/circuits/*/*.zkey", "test/circuits/made/bn128/*.groth16.zkey"], { cwd });

beforeAll(() => startSnarkjsWithoutBlinding(CURVE_NAMES));
afterAll(closeHelpers);

test.each(keys)(
  "proofs match snarkjs for %s",
  (zkey) => expectAgreement(cwd + zkey, [WITNESSES.random, WITNESSES.edges]),
  600_000,
);

// Comparing with snarkjs would be too slow for this key, so we verify the proof instead. That is a meaningful
// check: the synthetic key accepts only correct proofs, and its generator doesn't share the prover's
// arithmetic.
test("the proof is valid when a sparse MSM has to copy its full-size scalars in several batches", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-agreement-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const prefix = join(directory, "key");
  await promisify(execFile)(
    process.execPath,
    ["bench/provers/fitted-key.ts", prefix, "20000", "--long", "30"],
    { cwd },
  );
  const [zkey, witness] = [`${prefix}.zkey`, `${prefix}.wtns`];
  const header = await readProvingKey(zkey);
  const made = await unblindedProof(await loadKey(zkey, header), await loadWitness(witness, header), 2);
  const { proof, publicSignals } = JSON.parse(made);
  expect(isValid(header, { proof, public_inputs: publicSignals })).toBe(true);
}, 600_000);

test("more than 4 GiB of terms reach a helper thread intact", async () => {
  const { zkey } = circuitFiles("bits");
  const key = await loadKey(zkey, await readProvingKey(zkey));
  // Pad the key with zeroed terms. They all refer to signal 0, which we set to zero so that the prover skips
  // them. Nothing writes to the padding, so it uses no physical memory.
  const paddingBytes = 44 * Math.ceil(2 ** 32 / 44);
  const terms = new SharedArrayBuffer(paddingBytes + key.terms.byteLength);
  new Uint8Array(terms, paddingBytes).set(new Uint8Array(key.terms));
  let signal = 0;
  const { file, expected } = await referenceProof(
    zkey,
    (random, r) => (signal++ === 0 ? 0n : WITNESSES.random(random, r)),
    1,
  );
  const witness = await loadWitness(file, key.header);
  expect(await unblindedProof({ ...key, terms }, witness, 2)).toBe(expected);
}, 600_000);

const KEYS = {
  bn128: zkeyOf({ circuit: "preimage" }),
  bls12381: circuitFiles("shapes", { protocol: "groth16", curve: "bls12381" }).zkey,
};

// Use a child process, because V8 flags are process-wide. Only V8's optimizing compiler emits AVX2, and it
// would normally kick in too late for a single proof, so we force it with --no-liftoff.
test.each(CURVE_NAMES.flatMap((curve) => ["with", "without"].map((mode) => [curve, mode] as const)))(
  "proofs on %s match snarkjs on 1, 2, 3 and 16 threads, %s AVX2",
  async (curve, mode) => {
    const directory = mkdtempSync(join(tmpdir(), "troika-agreement-"));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const [zkey, witness] = [KEYS[curve], join(directory, "witness.wtns")];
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
