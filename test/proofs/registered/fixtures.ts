// Generates proofs with throwaway keys. `npm run trial -- conformance` checks proofs from real provers
// against the real keys.

import { bn254 } from "@noble/curves/bn254.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, hexToBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { bytesToField } from "../../../src/proofs/encoding/field.ts";
import { type CircuitDefinition, circuitDefinition } from "../../../src/proofs/registered/index.ts";
import { risc0Versions, structDigest } from "../../../src/proofs/systems/risc0/system.ts";
import { sp1Versions } from "../../../src/proofs/systems/sp1/wraps.ts";
import type { SnarkjsProof } from "../fixture.ts";
import { g1Of, g1Text, g2Text, outsideG2 } from "../points.ts";
import { trapdoor } from "../trapdoor.ts";

export interface Sp1Fixture {
  readonly program_vkey: string;
  readonly public_inputs: readonly string[];
  readonly public_values: string;
  readonly proof: string;
}

export interface Risc0Fixture {
  readonly image_id: string;
  readonly public_inputs: readonly string[];
  readonly journal: string;
  readonly seal: string;
}

export interface SnarkjsFixture {
  readonly verifying_key: Readonly<Record<string, unknown>> & { readonly IC: readonly unknown[] };
  readonly public_inputs: readonly string[];
  readonly proof: SnarkjsProof;
}

/** The entry point of a Worker that accepts these fake SP1 and RISC Zero proofs. */
export const ZKVM_WORKER = new URL("../../support/zkvm-worker.ts", import.meta.url);

const PROGRAM = `0x00${"5a".repeat(31)}`;
const OUTPUT = utf8ToBytes("the output of a guest");
const words = (numbers: readonly (string | bigint)[]): string =>
  numbers.map((n) => BigInt(n).toString(16).padStart(64, "0")).join("");
const g2Words = (point: readonly string[][]): string =>
  words(point.slice(0, 2).flatMap((c) => c.toReversed()));

function wrapped(signals: readonly string[]): string {
  const { pi_a, pi_b, pi_c } = trapdoor(signals.length).prove(signals);
  return words(pi_a.slice(0, 2)) + g2Words(pi_b) + words(pi_c.slice(0, 2));
}

export function sp1Fixture(version: string, hash: (bytes: Uint8Array) => Uint8Array = sha256): Sp1Fixture {
  const { selector, vk_root } = sp1Versions.find((entry) => entry.version === version) ?? {};
  const head = vk_root === undefined ? [] : [0n, BigInt(`0x${vk_root}`), 7n];
  const publicInputs = [BigInt(PROGRAM), bytesToField(hash(OUTPUT)) % 2n ** 253n, ...head].map(String);
  return {
    program_vkey: PROGRAM,
    public_inputs: publicInputs,
    public_values: `0x${bytesToHex(OUTPUT)}`,
    proof: `0x${selector}${words(head)}${wrapped(publicInputs)}`,
  };
}

/** Returns a `versions` list that accepts this version of RISC Zero. By itself, "3.1" selects the defaults. */
export function risc0Listing(version: string): string[] {
  return version === "3.1" ? [version, "2.2"] : [version];
}

export function risc0Fixture(version: string): Risc0Fixture {
  const {
    selector,
    control_root = "",
    control_id,
  } = risc0Versions.find((entry) => entry.version === version) ?? {};
  const zero = new Uint8Array(32);
  const halted = structDigest("risc0.SystemState", [zero], new Uint8Array(4));
  const output = structDigest("risc0.Output", [sha256(OUTPUT), zero]);
  const claim = structDigest(
    "risc0.ReceiptClaim",
    [zero, hexToBytes(PROGRAM.slice(2)), halted, output],
    new Uint8Array(8),
  );
  const numbers = [hexToBytes(control_root), claim].map((digest) => bytesToField(digest.toReversed()));
  const publicInputs = [...numbers.flatMap((n) => [n % 2n ** 128n, n >> 128n]), control_id].map(String);
  return {
    image_id: PROGRAM,
    public_inputs: publicInputs,
    journal: `0x${bytesToHex(OUTPUT)}`,
    seal: `0x${selector}${wrapped(publicInputs)}`,
  };
}

export function snarkjsFixture(name: "one-signal" | "sudoku" | "forgeable-key"): SnarkjsFixture {
  const publicInputs = name === "sudoku" ? Array.from({ length: 81 }, (_, i) => String(i % 10)) : ["33"];
  const { key, prove } = trapdoor(publicInputs.length);
  const proof = prove(publicInputs);
  if (name !== "forgeable-key") return { verifying_key: { ...key }, public_inputs: publicInputs, proof };
  // Forge a proof from the verifying key alone, without its secrets.
  const one = g2Text(bn254.G2.Point.BASE);
  const statement = key.IC.map((point) => g1Of(point)).reduce((sum, point) => sum.add(point.multiply(33n)));
  const forged = { ...proof, pi_a: key.vk_alpha_1, pi_b: key.vk_beta_2, pi_c: g1Text(statement.negate()) };
  return {
    verifying_key: { ...key, vk_gamma_2: one, vk_delta_2: one },
    public_inputs: publicInputs,
    proof: forged,
  };
}

/** Returns tampered SP1 6.1 proofs, each with part of its expected rejection message. */
export function refusedSp1Proofs(): readonly { readonly proof: string; readonly reason: string }[] {
  const { proof } = sp1Fixture("6.1");
  const start = (word: number): number => 10 + 64 * word;
  const put = (word: number, digits: string): string =>
    proof.slice(0, start(word)) + digits + proof.slice(start(word) + digits.length);
  const x = BigInt(`0x${proof.slice(start(3), start(4))}`);
  return [
    { proof: `0x0e78f4db${proof.slice(10)}`, reason: "the proof comes from SP1 6.0" },
    { proof: put(2, words([7n + bn254.fields.Fr.ORDER])), reason: "public signal 4 is not a canonical" },
    { proof: put(3, words([x + bn254.fields.Fp.ORDER])), reason: "pi_a[0] is not a canonical" },
    { proof: put(3, words([0n, 0n])), reason: "pi_a is the point at infinity" },
    { proof: put(5, g2Words(g2Text(outsideG2(bn254)))), reason: "not in its prime-order subgroup" },
    { proof: put(9, proof.slice(start(3), start(5))), reason: "the pairing equation does not hold" },
  ];
}

/** Parses a definition as the API would, with a JSON round trip and schema validation. */
export function define(definition: unknown): CircuitDefinition {
  return circuitDefinition.parse(JSON.parse(JSON.stringify(definition)));
}

/** Flips one bit in the given byte of a 0x-prefixed hex string. A negative index counts from the end. */
export function flipped(hex: string, byte: number): string {
  const at = byte < 0 ? hex.length + 2 * byte : 2 + 2 * byte;
  const changed = Number.parseInt(hex.slice(at, at + 2), 16) ^ 1;
  return hex.slice(0, at) + changed.toString(16).padStart(2, "0") + hex.slice(at + 2);
}
