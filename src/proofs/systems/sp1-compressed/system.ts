// The proof system for SP1's compressed proofs. Each is a single STARK over KoalaBear that covers an entire
// execution, and that other SP1 programs can verify. They need no trusted setup, and aren't zero-knowledge. A
// proof is 1.3 MB, so it is uploaded as a file, and the router passes its bytes to the verifier.

import { blake3 } from "@noble/hashes/blake3.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import * as z from "zod";
import { Malformed, WrongProver } from "../../verification/malformed.ts";
import { inOneStep } from "../../verification/steps.ts";
import { commonFields } from "../fields.ts";
import type { Accepted, ProofSystem, PublicValuesCondition } from "../system.ts";
import { requireCondition } from "../zkvm/public-values.ts";
import { programId, programSystem } from "../zkvm/system.ts";
import { otherProgram } from "./other-program.ts";
import { KOALA_BEAR, readProofFile } from "./proof-file.ts";
import { hasSp1Verifier, verifyCompressedProof } from "./verifier-wasm.ts";

const NAME = "sp1-compressed";
const OFF =
  'this router has no verifier for compressed SP1 proofs: add the line `import "troika/worker/sp1";` to src/worker.ts ' +
  '(in a clone, `import "./sp1.ts";`) and deploy again';

const definition = z.strictObject({ system: z.literal(NAME), program_vkey: programId, ...commonFields });

/**
 * Unpacks `program_vkey` into the eight field elements of the key's digest. Each takes 31 bits, most
 * significant first.
 */
function digestOf(programVkey: string): readonly number[] {
  const key = BigInt(programVkey);
  const elements = Array.from({ length: 8 }, (_, i) => Number((key >> BigInt(31 * (7 - i))) % 2n ** 31n));
  if (key < 2n ** 248n && elements.every((element) => element < KOALA_BEAR)) return elements;
  throw new Malformed(
    "program_vkey is not a valid SP1 6 program key: use vk.bytes32(), which starts with 0x00, not hash_bytes()",
  );
}

function keyOf(digest: readonly number[]): string {
  const key = digest.reduce((high, element) => (high << 31n) + BigInt(element), 0n);
  return `0x${key.toString(16).padStart(64, "0")}`;
}

function verifyFile(
  programVkey: string,
  condition: PublicValuesCondition | undefined,
  file: unknown,
): Accepted {
  if (!(file instanceof Uint8Array)) throw new Malformed("the proof must be a file");
  const { proof, program, is_complete, exit_code, values_digest, public_values } = readProofFile(file);
  const expected = digestOf(programVkey);
  if (program.join() !== expected.join()) throw new WrongProver(otherProgram(keyOf(program), programVkey));
  if (!is_complete) throw new Malformed("the proof is incomplete: it covers only a part of the execution");
  if (exit_code !== 0) throw new Malformed(`the program failed with exit code ${exit_code}`);
  const digest = sha256(public_values);
  // Programs built with SP1's `blake3` feature use BLAKE3 instead of SHA-256. The proof doesn't say which, so
  // accept either.
  if (values_digest.join() !== digest.join() && values_digest.join() !== blake3(public_values).join())
    throw new Malformed("the public values in the file differ from those that the program committed");
  requireCondition(condition, public_values, digest, "public_values");
  if (!verifyCompressedProof(proof, expected)) throw new Malformed("SP1's verifier rejected the proof");
  return { public_inputs: [], public_values: `0x${bytesToHex(public_values)}` };
}

export const sp1Compressed: ProofSystem<typeof definition> = {
  ...programSystem({
    title: "SP1",
    definition,
    versions: [],
    output: z.never({ error: "must be a file, not an object" }),
    program: ({ program_vkey }) => ({ program_vkey }),
    check: ({ program_vkey }) => void digestOf(program_vkey),
    verify: ({ program_vkey }, condition, file) => inOneStep(() => verifyFile(program_vkey, condition, file)),
  }),
  capabilities: [NAME],
  capability: () => NAME,
  unavailable: () => (hasSp1Verifier() ? undefined : OFF),
  reveals_input: true,
};
