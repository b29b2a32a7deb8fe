// Tests which proofs a pool accepts when its threads could use most of the machine's memory. Release 0.11.0
// accepted BLS12-381 circuits regardless of its threads, and those that it could prove must keep working.

import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { wtns } from "snarkjs";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { assembleWithProvers } from "../../worker-sim/pool/own-provers.ts";
import { createPool } from "../../worker-sim/pool/pool.ts";
import { Reader } from "../../worker-sim/prover/common/wasm-binary.ts";
import {
  type CurveName,
  GROTH16_SECTION,
  PLONK_SECTION,
} from "../../worker-sim/prover/files/binary-files.ts";
import { estimateOf } from "../../worker-sim/prover/memory-estimate.ts";
import { CIRCUITS, circuitFiles } from "../circuits/index.ts";
import { appendEmptySection } from "../circuits/trapdoor-key.ts";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { changedKey, directory } from "./groth16/changed-keys.ts";

const WASM_MEMORY_SECTION = 5;
const TERM_BYTES = 44;
const filesOn = (curve: CurveName) => circuitFiles("shapes", { protocol: "groth16", curve });

function poolOptions(
  { machineMb = 1_000, threads = 8, cores = 2, url = "http://127.0.0.1:1" },
  settings = {},
) {
  const limit = vi.spyOn(process, "constrainedMemory").mockReturnValue(machineMb * 1e6);
  onTestFinished(() => limit.mockRestore());
  const env = {
    CONCURRENCY: String(threads),
    PROOF_CORES: String(cores),
    ARTIFACTS_DIR: join(directory, "artifacts"),
    SPOOL_DIR: join(directory, "spool"),
    ...settings,
  };
  return { configuration: readPoolConfiguration(env), client: createClient({ url }), log() {}, env };
}

/** Creates a sparse Groth16 key for which the built-in prover needs about `proofMb`. */
function groth16Key(curve: CurveName, proofMb: number): string {
  const terms = Math.floor((proofMb * 1e6) / TERM_BYTES);
  const zkey = changedKey(filesOn(curve).zkey, () => {});
  const countAt = readFileSync(zkey).length + 12;
  appendEmptySection(zkey, GROTH16_SECTION.terms, 4 + TERM_BYTES * terms);
  const [file, count] = [openSync(zkey, "r+"), Buffer.alloc(4)];
  count.writeUInt32LE(terms);
  writeSync(file, count, 0, 4, countAt);
  closeSync(file);
  return zkey;
}

/** Creates a sparse PLONK key on BLS12-381. */
function plonkKey(gates: number, publics: number): string {
  const original = circuitFiles("shapes", { protocol: "plonk", curve: "bls12381" }).zkey;
  const zkey = changedKey(original, (section) => {
    // After the fields, the header counts the signals, public signals, domain elements, additions and gates.
    for (const [index, count] of [gates, publics, gates, 0, gates].entries())
      section("header").writeUInt32LE(count, 88 + 4 * index);
  });
  const { additions, A, B, C, Qm, Ql, Qr, Qo, Qc, sigma, lagrange, powers } = PLONK_SECTION;
  const polynomialBytes = 160 * gates;
  appendEmptySection(zkey, additions, 0);
  for (const id of [A, B, C]) appendEmptySection(zkey, id, 4 * gates);
  for (const id of [Qm, Ql, Qr, Qo, Qc]) appendEmptySection(zkey, id, polynomialBytes);
  appendEmptySection(zkey, sigma, 3 * polynomialBytes);
  appendEmptySection(zkey, lagrange, publics * polynomialBytes);
  appendEmptySection(zkey, powers, 96 * (gates + 6));
  return zkey;
}

/** Copies a calculator, and makes it declare `bytes` of memory. A real calculator would also use them. */
function paddedCalculator(wasm: string, bytes: number): string {
  const code = readFileSync(wasm);
  const reader = new Reader(code);
  reader.at = 8;
  while (reader.number() !== WASM_MEMORY_SECTION) reader.sized();
  const head = code.subarray(0, reader.at);
  reader.sized();
  const pages = Math.ceil(bytes / 2 ** 16);
  const memory = Buffer.from([4, 1, 0, (pages & 127) | 128, pages >> 7]);
  const path = join(directory, "large.wasm");
  writeFileSync(path, Buffer.concat([head, memory, code.subarray(reader.at)]));
  return path;
}

async function check(machine: Parameters<typeof poolOptions>[0], zkey: string): Promise<void> {
  const options = poolOptions(machine);
  const { assembly } = await assembleWithProvers(options.configuration, options);
  try {
    const { demand } = await estimateOf({ zkey }, { rapidsnark: false, built_in: true });
    expect(demand.built_in).toBeDefined();
    assembly.machine.assertFits(demand);
  } finally {
    await assembly.close();
  }
}

// Each machine has exactly as much memory as 0.11.0 used for such a proof.
test.each([
  { key: "a typical key", proofMb: 140, threads: 8, cores: 2, machineMb: 1_099 },
  { key: "a small key", proofMb: 36, threads: 16, cores: 2, machineMb: 1_301 },
  { key: "a tiny key", proofMb: 1, threads: 1, cores: 16, machineMb: 199 },
  { key: "a tiny key", proofMb: 1, threads: 8, cores: 1, machineMb: 580 },
])("a pool with CONCURRENCY=$threads and $machineMb MB accepts $key on BLS12-381", async (setup) => {
  await expect(check(setup, groth16Key("bls12381", setup.proofMb))).resolves.toBeUndefined();
});

// The second machine has the 272 MB that snarkjs needed, plus 552 MB for the process and its idle threads.
test.each([
  { gates: 2 ** 18, publics: 1, threads: 1, cores: 1, machineMb: 1_323 },
  { gates: 2 ** 12, publics: 256, threads: 8, cores: 1, machineMb: 824 },
])("a pool with $machineMb MB accepts a PLONK key with $gates gates on BLS12-381", async (setup) => {
  const zkey = plonkKey(setup.gates, setup.publics);
  await expect(check(setup, zkey)).resolves.toBeUndefined();
  await expect(check({ ...setup, machineMb: setup.machineMb - 300 }, zkey)).rejects.toThrow("a proof needs");
});

test.each([
  [8, "bls12381", 369],
  [8, "bn128", 70],
  [2, "bls12381", 610],
  [2, "bn128", 610],
] as const)("with 1 GB and %i threads, a proof on %s may need about %i MB", async (threads, curve, mb) => {
  const checkProof = (proofMb: number) => check({ threads }, groth16Key(curve, proofMb));
  await expect(checkProof(mb - 1)).resolves.toBeUndefined();
  await expect(checkProof(mb + 1)).rejects.toThrow("Lower CONCURRENCY");
});

test("a BLS12-381 calculator that can't fit fails only the tasks that don't supply a witness", async () => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  vi.stubEnv("TROIKA_URL", cluster.url);
  onTestFinished(() => void vi.unstubAllEnvs());
  const { zkey, wasm, sym } = filesOn("bls12381");
  const [witness, { input }] = [join(directory, "large.wtns"), CIRCUITS.shapes];
  await wtns.calculate(input, wasm, witness);
  const large = paddedCalculator(wasm, 500e6);
  await troika("circuits", "add", "large", "--zkey", zkey, "--sym", sym, "--wasm", large);
  await troika("circuits", "add", "parent", "--external");
  const provers = join(directory, "provers.json");
  writeFileSync(provers, JSON.stringify({ circuits: { parent: { run: ["cp", witness, "{output}"] } } }));
  const options = poolOptions(
    { machineMb: 600, threads: 1, cores: 1, url: cluster.url },
    { CIRCUITS: "large,parent", PROVERS_FILE: provers, PATH: process.env.PATH },
  );
  const pool = await createPool({ ...options, metrics: new PoolMetrics() });
  const running = pool.run();
  onTestFinished(() => {
    pool.drain();
    return running;
  });
  const submit = (...flags: string[]) =>
    troika("submit", "large", JSON.stringify(input), "--max-attempts", "1", ...flags);
  await expect(submit()).rejects.toThrow(/out-of-memory: the witness calculator needs 500 MB.* 430 MB/);
  expect((await submit("--file", `witness=${witness}`)).output).toMatch(/verified/i);
  const { task_id } = await options.client.tasks.submit("parent", { input: {} });
  expect((await submit("--after", `witness=${task_id}`)).output).toMatch(/verified/i);
});
