/**
 * Tests which prover a pool with RAPIDSNARK uses for each kind of key. The cluster and the pool are real. No
 * registry has rapidsnark, so a script stands in for it, and copies recorded proofs.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { CIRCUITS, circuitFiles, recorded, SCHEMES, type Scheme } from "../circuits/index.ts";
import { troika } from "../cli/in-process.ts";
import { startPool } from "./in-process-pool.ts";

const directory = mkdtempSync(join(tmpdir(), "troika-choice-"));
const at = (name: string) => join(directory, name);
const KEYS = new Map<string, readonly ["mul" | "nopub", Scheme?]>([
  ...SCHEMES.map((scheme) => [`${scheme.protocol}-${scheme.curve}`, ["mul", scheme]] as const),
  ["nopub", ["nopub"]],
]);
const COPY = `cp ${at("proof")} "$3"; cp ${at("public")} "$4"`;
/** What rapidsnark 0.0.8 does with a PLONK or FFLONK key. */
const REFUSE = "echo Error: zkey file is not groth16 >&2; exit 1";
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  for (const [name, key] of KEYS) {
    const { wasm, zkey } = circuitFiles(...key);
    await troika("circuits", "add", name, "--wasm", wasm, "--zkey", zkey, "--url", cluster.url);
  }
});
afterAll(async () => {
  await cluster.close();
  rmSync(directory, { recursive: true });
});

async function poolWith(variables: NodeJS.ProcessEnv = {}) {
  writeFileSync(at("prover"), `#!/bin/sh\nprintf x >> ${at("runs")}\n. ${at("script")}\n`, { mode: 0o755 });
  const pool = await startPool(cluster.url, {
    RAPIDSNARK: at("prover"),
    ARTIFACTS_DIR: at("cache"),
    ...variables,
  });
  onTestFinished(pool.stop);
  return {
    /** Completes a task on its first attempt, and returns whether rapidsnark was run. */
    async prove(name: string, script: string): Promise<boolean> {
      const key = KEYS.get(name) ?? expect.unreachable();
      const { proof, public_inputs } = recorded(...key);
      const files = { proof: JSON.stringify(proof), public: JSON.stringify(public_inputs), script, runs: "" };
      for (const [file, content] of Object.entries(files)) writeFileSync(at(file), content);
      const { task_id } = await cluster.client.tasks.submit(name, { input: CIRCUITS[key[0]].input });
      expect(await cluster.client.tasks.wait(task_id)).toMatchObject({ status: "completed", attempt: 1 });
      await cluster.client.tasks.delete(task_id);
      return readFileSync(at("runs"), "utf8") !== "";
    },
    /** Returns the provers that the log has named for a circuit. */
    named: (name: string) =>
      pool.log
        .filter((line) => line.startsWith(`chose a prover {"circuit":"${name}"`))
        .map((line) => /"prover":"(.*?)"/.exec(line)?.[1]),
    warnings: () => pool.log.filter((line) => line.startsWith("rapidsnark failed")),
  };
}

test("rapidsnark takes FFLONK, but no more keys from the built-in prover than Groth16 on BN254", async () => {
  const { prove, named } = await poolWith();
  for (const name of KEYS.keys()) {
    const isNative = name === "groth16-bn128" || name.startsWith("fflonk");
    expect([await prove(name, COPY), await prove(name, COPY)], name).toEqual([isNative, isNative]);
    expect(named(name), name).toEqual([isNative ? "rapidsnark" : "built-in"]);
  }
}, 120_000);

test("without the built-in prover, rapidsnark takes every key", async () => {
  const { prove, named } = await poolWith({ GROTH16_PROVER: "snarkjs" });
  for (const name of KEYS.keys()) {
    await prove(name, COPY);
    expect(named(name), name).toEqual(["rapidsnark"]);
  }
}, 120_000);

test.for([
  ["can't read the key", REFUSE],
  ["makes an invalid proof", `${COPY}; echo '["7","2"]' > "$4"`],
])("if rapidsnark %s, snarkjs takes over within the same attempt", async ([, script = ""]) => {
  const { prove, named, warnings } = await poolWith();
  expect([await prove("fflonk-bn128", script), await prove("fflonk-bn128", script)]).toEqual([true, false]);
  expect([named("fflonk-bn128"), warnings().length]).toEqual([["snarkjs"], 1]);
});

test("rapidsnark keeps a key that it has proved before, or if it was killed or the input was wrong", async () => {
  const { prove, named, warnings } = await poolWith();
  const { task_id } = await cluster.client.tasks.submit("fflonk-bn128", { input: { p: 2, s: 13 } });
  expect(await cluster.client.tasks.wait(task_id)).toMatchObject({
    attempt: 1,
    error: expect.stringMatching(/^invalid-input/),
  });
  for (const script of ["kill -KILL $$", COPY, REFUSE, COPY])
    expect(await prove("fflonk-bn128", script)).toBe(true);
  expect([named("fflonk-bn128"), warnings().length]).toEqual([["rapidsnark"], 2]);
});
