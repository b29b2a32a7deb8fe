// `node test/circuits/make.ts [NAME …]` compiles the test circuits, generates new keys for them, and records
// one proof per key. FFLONK keys and calldata for BLS12-381 need snarkjs 0.8, so set `SNARKJS` to the path of
// its `main.js`.

import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { CIRCUITS, type CircuitName, circuitFiles, type Scheme, WITH_CALLDATA } from "./index.ts";

if (process.env.SNARKJS === undefined) throw new Error("Set SNARKJS to the path of snarkjs 0.8's main.js.");
const snarkjs: typeof import("snarkjs") = await import(process.env.SNARKJS);
const { curves, fflonk, groth16, plonk, powersOfTau, zKey } = snarkjs;

/** The size of the powers-of-tau setups, as a power of two. */
const POWER = 10;
const PROTOCOLS = { groth16, plonk, fflonk };
const COMPILER = fileURLToPath(new URL("../../node_modules/circom2/cli.js", import.meta.url));

const directory = mkdtempSync(join(tmpdir(), "troika-test-circuits-"));
const path = (name: string): string => join(directory, name);
const ptau = path("prepared.ptau");

async function makePowersOfTau(curve: Scheme["curve"]): Promise<void> {
  await powersOfTau.newAccumulator(await curves.getCurveFromName(curve), POWER, path("0.ptau"));
  await powersOfTau.contribute(path("0.ptau"), path("1.ptau"), "test", crypto.randomUUID());
  await powersOfTau.preparePhase2(path("1.ptau"), ptau);
}

function compile(name: CircuitName, curve: Scheme["curve"]): void {
  const options = ["--r1cs", "--wasm", "--sym", "--O2", "--prime", curve];
  execFileSync(process.execPath, [COMPILER, `${name}.circom`, ...options], { cwd: directory });
  const { wasm, sym } = circuitFiles(name, { protocol: "groth16", curve });
  cpSync(path(`${name}_js/${name}.wasm`), wasm);
  cpSync(path(`${name}.sym`), sym);
}

async function makeKeys(name: CircuitName, scheme: Scheme): Promise<void> {
  const { wasm, zkey, recorded, calldata } = circuitFiles(name, scheme);
  const { protocol } = scheme;
  if (protocol === "groth16") {
    await zKey.newZKey(path(`${name}.r1cs`), ptau, path("0.zkey"));
    await zKey.contribute(path("0.zkey"), zkey, "test", crypto.randomUUID());
  } else {
    await PROTOCOLS[protocol].setup(path(`${name}.r1cs`), ptau, zkey);
  }
  const verifyingKey = await zKey.exportVerificationKey(zkey);
  const { proof, publicSignals } = await PROTOCOLS[protocol].fullProve(CIRCUITS[name].input, wasm, zkey);
  writeFileSync(
    recorded,
    `${JSON.stringify({ verifying_key: verifyingKey, proof, public_inputs: publicSignals })}\n`,
  );
  const format = Reflect.get(PROTOCOLS[protocol], "exportSolidityCallData");
  if (WITH_CALLDATA.includes(name))
    writeFileSync(
      calldata,
      await (protocol === "fflonk" ? format(publicSignals, proof) : format(proof, publicSignals)),
    );
  const valid = await PROTOCOLS[protocol].verify(verifyingKey, publicSignals, proof);
  console.log(`${name}, ${protocol} on ${scheme.curve}: ${valid ? "verified" : "NOT VERIFIED"}`);
  if (!valid) process.exitCode = 1;
}

const asked = process.argv.slice(2);
const names = (Object.keys(CIRCUITS) as CircuitName[]).filter(
  (name) => asked.length === 0 || asked.includes(name),
);
cpSync(new URL("sources", import.meta.url), directory, { recursive: true });
for (const curve of ["bn128", "bls12381"] as const) {
  await makePowersOfTau(curve);
  for (const name of names) {
    const schemes = CIRCUITS[name].schemes.filter((scheme) => scheme.curve === curve);
    if (curve === "bn128" || schemes.length > 0) compile(name, curve);
    for (const scheme of schemes) await makeKeys(name, scheme);
  }
}
rmSync(directory, { recursive: true });
// Exit explicitly, because snarkjs's threads would keep the process alive.
process.exit();
