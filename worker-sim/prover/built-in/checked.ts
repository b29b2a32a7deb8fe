// The entry to the built-in prover in a proving thread. It returns a proof only after the router's verifier has accepted it.
// A fault of our arithmetic therefore costs time but fails no task. An invalid proof, which would let others test guesses at the
// witness, never leaves the thread.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { bn254OnMcl } from "../../../src/proofs/curves/bn254-mcl.ts";
import { MCL_LOADER, moduleIn } from "../../../src/proofs/curves/mcl-loader.ts";
import { Malformed } from "../../../src/proofs/malformed.ts";
import { compiled } from "../../../src/proofs/poseidon/poseidon.ts";
import { atOnce } from "../../../src/proofs/steps.ts";
import { curveOf, type KeyVerifier, keyVerifier } from "../../../src/proofs/systems/circom/protocol.ts";
import { parseKey } from "../../../src/proofs/systems/groth16/key.ts";
import { groth16 } from "../../../src/proofs/systems/groth16/protocol.ts";
import { plonk } from "../../../src/proofs/systems/plonk/protocol.ts";
import { BadFile, type ProvingKey, type Witness } from "../files/binary-files.ts";
import { loadWitness, publicSignalsOf } from "../common/reading.ts";
import { ProverError, unsatisfiedKeyError } from "../../failures/prover-error.ts";
import type { Proved } from "../../contract/prover.ts";
import { type HelpLink, helpThrough } from "./helpers.ts";
import { type LoadedKey, loadAnyKey, type ProofSizes, proveUnchecked } from "./protocols.ts";

const VERIFIERS_MAX = 16;
/** V8 uses these words when the system refuses memory for a buffer or for WebAssembly. */
const REFUSED_MEMORY = /allocation failed|(?:could not|cannot) allocate/i;

const loader = readFileSync(createRequire(import.meta.url).resolve(MCL_LOADER), "utf8");
const bn254 = bn254OnMcl(compiled(Buffer.from(moduleIn(loader), "base64")));
const verifiers = new Map<string, KeyVerifier>();

/** Returns a cached verifier for the verifying key inside a proving key. @throws {BadFile} if that verifying key is malformed */
function verifierOf(header: ProvingKey): KeyVerifier {
  const { verifying_key } = header;
  const protocol = verifying_key.protocol === "plonk" ? plonk : groth16;
  const curve = verifying_key.curve === "bn128" ? bn254 : curveOf(protocol, verifying_key);
  const text = JSON.stringify(verifying_key);
  const known = verifiers.get(text);
  if (known !== undefined) return known;
  try {
    if (protocol === plonk) atOnce(plonk.checkKey(curve, verifying_key));
    else atOnce(parseKey(curve, verifying_key));
  } catch (error) {
    throw error instanceof Malformed ? new BadFile(`is damaged: ${error.message}`) : error;
  }
  if (verifiers.size === VERIFIERS_MAX) verifiers.clear();
  const verifier = keyVerifier(protocol, verifying_key, curve);
  verifiers.set(text, verifier);
  return verifier;
}

function isValid(
  header: ProvingKey,
  { proof, public_inputs }: Pick<Proved, "proof" | "public_inputs">,
): boolean {
  return atOnce(verifierOf(header)(proof, public_inputs)).valid;
}

/** Verifies a Groth16 or PLONK proof that another prover, such as snarkjs, has made. @throws {ProverError} if the proof is invalid */
export function assertValid(
  circuit: string,
  header: ProvingKey,
  made: Pick<Proved, "proof" | "public_inputs">,
): void {
  if (isValid(header, made)) return;
  throw unsatisfiedKeyError(circuit);
}

/**
 * Throws for a damaged file or a lack of memory. Any other error is taken for a bug in our arithmetic and is discarded, because its message
 * could quote an unblinded value, which would leak information about the witness.
 */
function dropFault(error: unknown): undefined {
  if (error instanceof BadFile) throw error;
  // A lack of memory fails the proof, because the fallback to snarkjs would need even more memory.
  if (error instanceof RangeError && REFUSED_MEMORY.test(error.message))
    throw new ProverError("out-of-memory", "the built-in prover ran out of memory");
  return undefined;
}

/** Loads and validates a proving key. Returns undefined if a bug in our arithmetic prevents that. @throws {BadFile | ProverError} */
export async function loadChecked(path: string, header: ProvingKey): Promise<LoadedKey | undefined> {
  verifierOf(header);
  return loadAnyKey(path, header).catch(dropFault);
}

/**
 * Returns undefined if the proof is invalid, because the witness is wrong or the prover has a fault.
 * @param onProof sees the proof before it is verified, and must keep it in this thread
 * @throws {BadFile | ProverError}
 */
export async function proveBuiltIn(
  key: LoadedKey,
  { file, witness_size }: Witness,
  helpers: HelpLink,
  onProof?: (made: Pick<Proved, "proof" | "public_inputs">) => void,
): Promise<(Pick<Proved, "proof" | "public_inputs"> & ProofSizes) | undefined> {
  const { header } = key;
  try {
    const witness = await loadWitness(file, witness_size);
    const { proof, ...sizes } = proveUnchecked(key, witness, helpThrough(helpers));
    const made = { proof, public_inputs: publicSignalsOf(witness, header.verifying_key.nPublic) };
    onProof?.(made);
    return isValid(header, made) ? { ...made, ...sizes } : undefined;
  } catch (error) {
    return dropFault(error);
  }
}
