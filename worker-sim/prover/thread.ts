// A worker thread that proves with snarkjs, in the protocol and on the curve of the proving key.

import { copyFile, readFile, writeFile } from "node:fs/promises";
import { constants, getPriority, setPriority } from "node:os";
import { compiled, installPoseidon } from "../../src/proofs/poseidon/poseidon.ts";
import {
  BadFile,
  type CurveName,
  misfit,
  type Protocol,
  readProvingKey,
  type WitnessShape,
} from "./binary-files.ts";
import { builtInContent, builtInFiles } from "./built-in-files.ts";
import { useEngine } from "./engines.ts";
import { witnessOf } from "./job-witness.ts";
import { ProverError } from "./prover-error.ts";
import { fflonk, groth16, plonk } from "./snarkjs.ts";
import type { ThreadAnswer, ThreadOrder, ThreadResult } from "./thread-job.ts";

/** Proofs must not delay the heartbeats of a cluster on the same machine. */
const PRIORITY = constants.priority.PRIORITY_BELOW_NORMAL;
/** For a smaller witness, the messages between threads take longer than the work. */
const SPREAD_SIGNALS_MIN = 500;
const PROTOCOLS = { groth16, plonk, fflonk };
const POSEIDON = new URL("../../src/proofs/poseidon/poseidon.wasm", import.meta.url);

// snarkjs prints the signals of circom 1, but the log must not contain inputs.
Object.assign(console, { log() {}, error() {} });
installPoseidon(compiled(await readFile(POSEIDON)));
// On Linux this sets the priority of this thread only, and of threads that it starts later. The threads of libuv, which read
// files, are running already. On other systems it sets the priority of the whole process.
if (getPriority() < PRIORITY) setPriority(PRIORITY);

export default async function answer(order: ThreadOrder): Promise<ThreadAnswer> {
  try {
    return await carryOut(order);
  } catch (error) {
    if (error instanceof ProverError) return { type: "failed", code: error.code, message: error.message };
    if (!(error instanceof BadFile)) throw error;
    return {
      type: "failed",
      code: "key-mismatch",
      message: `a file of the circuit ${order.circuit} ${error.message}`,
    };
  }
}

async function carryOut(order: ThreadOrder): Promise<ThreadResult> {
  const { witness_file, cores, noir } = order;
  if (noir !== undefined && witness_file !== undefined) {
    // The module is loaded only here, because it imports an optional package.
    const { writeNoirWitness } = await import("./noir/witness.ts");
    await writeNoirWitness(order, noir, witness_file);
    return { type: "written" };
  }
  const began_ms = performance.now();
  const witness = await witnessOf(order);
  const { file, witness_size } = witness;
  if (witness_file !== undefined) {
    if (order.for_zkey) await keyFor(order, witness);
    await (typeof file === "string" ? copyFile(file, witness_file) : writeFile(witness_file, file));
    return { type: "written" };
  }
  const { zkey, protocol, curve } = await keyFor(order, witness);
  await useEngine(curve, witness_size < SPREAD_SIGNALS_MIN ? 1 : cores);
  const { proof, publicSignals } = await PROTOCOLS[protocol].prove(zkey, file);
  const duration_ms = Math.round(performance.now() - began_ms);
  return { type: "proved", proof, public_inputs: publicSignals, duration_ms };
}

async function keyFor(
  { circuit, files, task_files }: ThreadOrder,
  witness: WitnessShape,
): Promise<{ zkey: string | Uint8Array; protocol: Protocol; curve: CurveName }> {
  const zkey = files?.zkey ?? (await builtInContent(circuit, "zkey"));
  const key = await readProvingKey((files ?? builtInFiles(circuit)).zkey);
  const reason = misfit(witness, key);
  if (reason === undefined) return { ...key.verifying_key, zkey };
  const code = task_files?.witness === undefined ? "key-mismatch" : "invalid-input";
  throw new ProverError(code, `the witness does not fit the proving key of ${circuit}: ${reason}`);
}
