// circomlib's SHA-256 for a message of some blocks, with about 30,000 constraints for each. Its files are made once, and cached.

import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { seeded } from "../../test/proofs/random.ts";
import type { ThreadJob } from "../../worker-sim/prover/thread-job.ts";
import { trapdoorKey } from "./trapdoor-key.ts";

const PROJECT = join(import.meta.dirname, "../..");
/** circom runs in WASI, and can open only files below its working directory. */
const CACHE = "worker-sim/circuits/.cache/bench";

export function sha256Job(blocks: number): ThreadJob {
  const [circuit, bits] = [`sha256-${blocks}`, 512 * blocks - 72];
  const path = (ending: string) => join(PROJECT, CACHE, circuit + ending);
  const files = { wasm: path(`_js/${circuit}.wasm`), zkey: path(".zkey") };
  if (!existsSync(files.zkey)) {
    console.log(`# making ${CACHE}/${circuit}.zkey`);
    mkdirSync(join(PROJECT, CACHE), { recursive: true });
    // As in most uses of SHA-256, the hash is not 256 public signals.
    const source = `pragma circom 2.0.0;
      include "circomlib/circuits/sha256/sha256.circom";
      include "circomlib/circuits/bitify.circom";
      template Main() {
        signal input in[${bits}];
        signal output out;
        signal hash[256] <== Sha256(${bits})(in);
        component number = Bits2Num(248);
        for (var i = 0; i < 248; i++) number.in[i] <== hash[i];
        out <== number.out;
      }
      component main = Main();`;
    writeFileSync(path(".circom"), source);
    const options = ["--r1cs", "--wasm", "--O1", "-l", "node_modules", "-o", CACHE];
    const compiler = ["node_modules/circom2/cli.js", `${CACHE}/${circuit}.circom`, ...options];
    execFileSync(process.execPath, compiler, { cwd: PROJECT, stdio: ["ignore", "ignore", "inherit"] });
    writeFileSync(path(".part"), trapdoorKey(readFileSync(path(".r1cs"))));
    renameSync(path(".part"), files.zkey);
  }
  const random = seeded(blocks);
  return {
    circuit,
    task_id: "bench",
    files,
    input: { in: Array.from({ length: bits }, () => random.below(2)) },
  };
}
