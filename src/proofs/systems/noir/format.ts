// The format of UltraHonk keys and proofs in bb 5, which are sequences of 32-byte words. The format has
// changed with every major version of bb. A key doesn't record that version or whether its proofs are
// zero-knowledge, so the definition has to specify both.

import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";
import { fieldToHex } from "../../encoding/field.ts";

export const BB_FORMAT = "5";
/** The releases of the prover and the witness solver that we test. Keep them in sync with package.json. */
export const BB_VERSION = "5.0.0";
export const NOIR_JS_VERSION = "1.0.0-beta.26";

/** Advice for a key or proof in another format. That depends only on bb, and not on the compiler. */
export const PROOF_FORMAT = `Troika supports only keys and proofs from bb ${BB_FORMAT}, and not from bb 3, bb 4, 5.0.0-rc or bb 6. Use bb ${BB_FORMAT} with the latest compiler. For bb 6, you can register an external circuit instead (docs/noir.md)`;
/** Advice for an unreadable program. Never suggest an older compiler, because those have known bugs. */
export const BYTECODE_FORMAT =
  "Troika is tested with the bytecode format of Noir 1.0.0-beta.26, which appears to equal that of Noir 1.0. Upgrade your compiler if it is older, or register an external circuit that uses your own bb (docs/noir.md)";

export const WORD_BYTES = 32;

interface Flavor {
  readonly hash: "keccak" | "poseidon2";
  readonly zero_knowledge: boolean;
  /**
   * Returns a proof's length in words. Recursive proofs are padded to a fixed length, so that one circuit can
   * verify proofs from any other.
   */
  proofWords(logSize: number): number;
}

/** The proof formats, keyed by the value of bb's `--verifier_target` flag. */
export const TARGETS = {
  evm: { hash: "keccak", zero_knowledge: true, proofWords: (logSize) => 82 + 12 * logSize },
  "evm-no-zk": { hash: "keccak", zero_knowledge: false, proofWords: (logSize) => 67 + 11 * logSize },
  "noir-recursive": { hash: "poseidon2", zero_knowledge: true, proofWords: () => 458 },
  "noir-recursive-no-zk": { hash: "poseidon2", zero_knowledge: false, proofWords: () => 410 },
} as const satisfies Record<string, Flavor>;
export type Target = keyof typeof TARGETS;
export const TARGET_NAMES = Object.keys(TARGETS) as [Target, ...Target[]];

/** The CRS of the Ignition ceremony has fewer than 2^27 points. */
const LOG_SIZE_MAX = 26n;
/** The row of the first public input. In keys from bb 3 and bb 4, it is 1. */
export const RESERVED_ROWS = 5;
/**
 * The size, in words, of the two points that bb appends to the program's public inputs. They are delivered as
 * part of the proof.
 */
export const PAIRING_WORDS = 8;
/**
 * In a Poseidon2 key and in every accumulator, each coordinate is split across two scalar field elements. The
 * first holds this many low bits.
 */
export const LOW_BITS = 136n;

export const WORDS = /^0x(?:[0-9a-fA-F]{64})+$/;

export const hexOf = (bytes: Uint8Array): string => `0x${bytesToHex(bytes)}`;
export const bytesOf = (hex: string): Uint8Array => hexToBytes(hex.slice(2));
export const wordOf = (value: bigint | string): Uint8Array => bytesOf(fieldToHex(BigInt(value)));
export const numbersIn = (bytes: Uint8Array): bigint[] => wordsIn(bytes).map((word) => BigInt(hexOf(word)));

export function wordsIn(bytes: Uint8Array): Uint8Array[] {
  return Array.from({ length: Math.floor(bytes.length / WORD_BYTES) }, (_, i) =>
    bytes.subarray(i * WORD_BYTES, (i + 1) * WORD_BYTES),
  );
}

/**
 * Reads log2 of the circuit's row count from a key. Returns 0 if it is out of range, in which case `checkKey`
 * rejects the key.
 */
export function logSizeOf(key: string): number {
  const word = BigInt(key.slice(0, 2 + 2 * WORD_BYTES));
  return word > LOG_SIZE_MAX ? 0 : Number(word);
}

/**
 * Returns the files that `bb verify` needs for a proved task, keyed by bb's file names. `vk` is omitted if
 * the key is unavailable, as it can be for a circuit that an older release retired.
 */
export function bbFiles(
  task: { readonly proof?: unknown; readonly public_inputs?: readonly unknown[] | undefined },
  key: unknown,
): Record<string, Uint8Array> {
  const digits = (task.public_inputs ?? []).map((signal) => fieldToHex(BigInt(String(signal))).slice(2));
  return {
    proof: bytesOf((task.proof as { readonly proof: string }).proof),
    public_inputs: hexToBytes(digits.join("")),
    ...(typeof key === "string" && { vk: bytesOf(key) }),
  };
}
