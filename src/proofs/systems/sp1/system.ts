// SP1's Groth16 proofs, as `proof.bytes()` gives them and contracts take them:
//
//   selector ‖ from version 6: exit code, vk root, nonce ‖ eight words of the proof
//
// One verifying key serves all programs: the program is the first public signal.

import { blake3 } from "@noble/hashes/blake3.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { z } from "zod";
import { bytesToField, FIELD_ORDER } from "../../field.ts";
import { Malformed } from "../../malformed.ts";
import type { Steps } from "../../steps.ts";
import { commonFields } from "../fields.ts";
import type { Accepted } from "../system.ts";
import {
  PUBLIC_VALUES_BYTES_MAX,
  type PublicValuesCondition,
  requireCondition,
} from "../zkvm/public-values.ts";
import { acceptedVersions, programId, programSystem } from "../zkvm/system.ts";
import {
  PROOF_BYTES,
  readProof,
  requireLength,
  requireProof,
  selectVersion,
  WORD_BYTES,
  type WrapVersion,
  wordAt,
} from "../zkvm/wrap.ts";
import key40 from "./keys/4.0.json" with { type: "json" };
import key50 from "./keys/5.0.json" with { type: "json" };
import key60 from "./keys/6.0.json" with { type: "json" };
import key61 from "./keys/6.1.json" with { type: "json" };

interface Sp1Version extends WrapVersion {
  /** Names the recursion programs that SP1 itself uses. Without this check, those of a forger would count. */
  readonly vk_root?: string;
}

/** Keys and constants are those of succinctlabs/sp1-contracts (MIT), `contracts/src`, one folder for each entry. */
export const sp1Versions: readonly Sp1Version[] = [
  {
    version: "4.0",
    selector: "11b6a09d",
    caution: "it has a soundness defect, GHSA-6248-228x-mmvh, fixed in 5.0.0",
    key: key40,
  },
  { version: "5.0", selector: "a4594c59", key: key50 },
  {
    version: "6.0",
    selector: "0e78f4db",
    vk_root: "008cd56e10c2fe24795cff1e1d1f40d3a324528d315674da45d26afb376e8670",
    caution: "it has a soundness defect, GHSA-63x8-x938-vx33, fixed in 6.1.0",
    key: key60,
  },
  {
    version: "6.1",
    selector: "4388a21c",
    vk_root: "002f850ee998974d6cc00e50cd0814b098c05bfade466d28573240d057f25352",
    key: key61,
  },
];

export const sp1 = programSystem({
  title: "SP1",
  definition: z.strictObject({
    system: z.literal("sp1"),
    program_vkey: programId,
    versions: acceptedVersions,
    ...commonFields,
  }),
  versions: sp1Versions,
  // `publicValues` is how the project template of SP1 writes it.
  output: z
    .object({ proof: z.string(), public_values: z.string().optional(), publicValues: z.string().optional() })
    .transform(({ proof, public_values, publicValues }) => ({
      proof,
      public_values: public_values ?? publicValues,
    }))
    .refine(({ public_values }) => public_values !== undefined, { error: "has no public_values" }),
  program: ({ program_vkey }) => ({ program_vkey }),
  check({ program_vkey }) {
    if (BigInt(program_vkey) < FIELD_ORDER) return;
    throw new Malformed("program_vkey is not below the field's order: it is not the key of an SP1 program");
  },
  verify: verifySp1,
});

/** A public signal holds 253 bits of the hash. */
const DIGEST_MASK = 2n ** 253n - 1n;

function* verifySp1(
  program: { readonly program_vkey: string; readonly versions?: readonly string[] | undefined },
  condition: PublicValuesCondition | undefined,
  submitted: unknown,
): Steps<Accepted> {
  const { proof, values } = readProof(submitted, ["proof", "public_values"], PUBLIC_VALUES_BYTES_MAX);
  if (proof.length === 0) {
    throw new Malformed("the proof is empty, as SP1_PROVER=mock makes it: it proves nothing");
  }
  const { version, body } = selectVersion("SP1", sp1Versions, program.versions, proof);
  const head = version.vk_root === undefined ? 0 : 3 * WORD_BYTES;
  requireLength(body, head + PROOF_BYTES, `a proof of SP1 ${version.version}`);

  const digest = sha256(values);
  const signals = [BigInt(program.program_vkey), bytesToField(digest) & DIGEST_MASK];
  if (version.vk_root !== undefined) {
    const [exitCode, vkRoot, nonce] = [wordAt(body, 0), wordAt(body, 1), wordAt(body, 2)].map(bytesToHex);
    if (BigInt(`0x${exitCode}`) !== 0n) {
      throw new Malformed(`the program failed: its exit code is ${BigInt(`0x${exitCode}`)}`);
    }
    if (vkRoot !== version.vk_root) throw new Malformed(`the vk root is not that of SP1 ${version.version}`);
    signals.push(0n, BigInt(`0x${vkRoot}`), BigInt(`0x${nonce}`));
  }
  requireCondition(condition, values, digest, "public_values");
  let public_inputs: readonly string[];
  try {
    public_inputs = yield* requireProof(version, body.subarray(head), signals);
  } catch (error) {
    if (!(error instanceof Malformed)) throw error;
    // A program that is built with SP1's feature `blake3` hashes its values so, and its proof does not say it.
    yield;
    public_inputs = yield* requireProof(
      version,
      body.subarray(head),
      signals.with(1, bytesToField(blake3(values)) & DIGEST_MASK),
    );
  }
  return {
    public_inputs,
    public_values: `0x${bytesToHex(values)}`,
    proof: { proof: `0x${bytesToHex(proof)}` },
  };
}
