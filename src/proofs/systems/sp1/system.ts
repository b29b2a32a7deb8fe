// Verifies SP1's wrapped proofs in their on-chain format, which is what `proof.bytes()` returns:
//
// selector ‖ exit code, vk root, nonce (version 6 and later) ‖ the words of a Groth16 or PLONK proof
//
// All programs share one verifying key. The first public signal identifies the program.

import { blake3 } from "@noble/hashes/blake3.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import * as z from "zod";
import { bytesToField } from "../../encoding/field.ts";
import { Malformed, WrongProver } from "../../verification/malformed.ts";
import type { Steps } from "../../verification/steps.ts";
import { commonFields } from "../fields.ts";
import type { Accepted, PublicValuesCondition } from "../system.ts";
import { PUBLIC_VALUES_BYTES_MAX, requireCondition } from "../zkvm/public-values.ts";
import { acceptedVersions, programId, programSystem } from "../zkvm/system.ts";
import { readProof, requireLength, selectorOf, selectVersion, WORD_BYTES, wordAt } from "../zkvm/wrap.ts";
import { groth16Wrap, plonkWrap, sp1Versions, type Wrap } from "./wraps.ts";

export const sp1 = programSystem({
  title: "SP1",
  definition: z.strictObject({
    system: z.literal("sp1"),
    program_vkey: programId,
    wrap: z
      .enum(["groth16", "plonk"])
      .optional()
      .describe("Which of SP1's proof wrappers is accepted. The default is Groth16."),
    versions: acceptedVersions,
    ...commonFields,
  }),
  versions: sp1Versions,
  // SP1's project template calls this field `publicValues`.
  output: z
    .object({ proof: z.string(), public_values: z.string().optional(), publicValues: z.string().optional() })
    .transform(({ proof, public_values, publicValues }) => ({
      proof,
      public_values: public_values ?? publicValues,
    }))
    .refine(({ public_values }) => public_values !== undefined, { error: "has no public_values" }),
  // Omit `wrap` for Groth16, so that the hashes of older definitions don't change.
  program: ({ program_vkey, wrap }) => ({ program_vkey, ...(wrap === "plonk" && { wrap }) }),
  check({ program_vkey }) {
    // The key packs eight numbers of 31 bits each.
    if (BigInt(program_vkey) < 2n ** 248n) return;
    throw new Malformed(
      "program_vkey is not a valid SP1 program key, because it doesn't start with 0x00: use vk.bytes32(), not hash_bytes()",
    );
  },
  verify: (program, condition, proof) =>
    program.wrap === "plonk"
      ? verifySp1(plonkWrap, program, condition, proof)
      : verifySp1(groth16Wrap, program, condition, proof),
});

/** Truncates the hash of the public values to 253 bits, so that it fits in a public signal. */
const DIGEST_MASK = 2n ** 253n - 1n;

export function* verifySp1<Key>(
  wrap: Wrap<Key>,
  program: { readonly program_vkey: string; readonly versions?: readonly string[] | undefined },
  condition: PublicValuesCondition | undefined,
  submitted: unknown,
): Steps<Accepted> {
  const { proof, values } = readProof(submitted, ["proof", "public_values"], PUBLIC_VALUES_BYTES_MAX);
  if (proof.length === 0) {
    throw new WrongProver(
      "the proof is empty, and proves nothing: check that the prover isn't running with SP1_PROVER=mock",
    );
  }
  refuseOtherWrap(wrap.title, selectorOf(proof));
  const { version, body } = selectVersion("SP1", wrap.versions, program.versions, proof, wrap.title);
  const head = version.vk_root === undefined ? 0 : 3 * WORD_BYTES;
  requireLength(body, head + wrap.proof_bytes, `an SP1 ${version.version} proof`);

  const digest = sha256(values);
  const signals = [BigInt(program.program_vkey), bytesToField(digest) & DIGEST_MASK];
  if (version.vk_root !== undefined) {
    const [exitCode, vkRoot, nonce] = [wordAt(body, 0), wordAt(body, 1), wordAt(body, 2)].map(bytesToHex);
    if (BigInt(`0x${exitCode}`) !== 0n) {
      throw new Malformed(`the program failed with exit code ${BigInt(`0x${exitCode}`)}`);
    }
    if (vkRoot !== version.vk_root)
      throw new WrongProver(`the vk root does not match SP1 ${version.version}`);
    signals.push(0n, BigInt(`0x${vkRoot}`), BigInt(`0x${nonce}`));
  }
  requireCondition(condition, values, digest, "public_values");
  let publicInputs: readonly string[];
  try {
    publicInputs = yield* wrap.require(version, body.subarray(head), signals);
  } catch (error) {
    if (!(error instanceof Malformed)) throw error;
    // Programs built with SP1's `blake3` feature use BLAKE3 instead of SHA-256. The proof doesn't say which,
    // so retry with BLAKE3.
    yield;
    publicInputs = yield* wrap.require(
      version,
      body.subarray(head),
      signals.with(1, bytesToField(blake3(values)) & DIGEST_MASK),
    );
  }
  return {
    public_inputs: publicInputs,
    public_values: `0x${bytesToHex(values)}`,
    proof: { proof: `0x${bytesToHex(proof)}` },
  };
}

/**
 * Rejects a PLONK wrap for a Groth16 circuit, and vice versa. A contract verifies only one kind, so the other
 * would be useless to the task's owner.
 */
function refuseOtherWrap(accepted: string, selector: string): void {
  const { title = accepted } =
    [groth16Wrap, plonkWrap].find(({ versions }) => versions.some((entry) => entry.selector === selector)) ??
    {};
  if (title === accepted) return;
  throw new WrongProver(
    `the proof is a ${title} wrap, but the circuit accepts ${accepted}: prove with ${accepted}, or register a new name with "wrap":"${title.toLowerCase()}"`,
  );
}
