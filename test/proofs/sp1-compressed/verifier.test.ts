/** Tests the checks that we add around SP1's verifier, using real proofs. */
import { createHash } from "node:crypto";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { sp1Wasm } from "../../../src/dashboard/build.ts";
import { compileModule } from "../../../src/proofs/poseidon/poseidon.ts";
import { circuitDefinition, registeredVerifier } from "../../../src/proofs/registered/index.ts";
import { KOALA_BEAR, readProofFile } from "../../../src/proofs/systems/sp1-compressed/proof-file.ts";
import {
  installSp1Verifier,
  verifyCompressedProof,
} from "../../../src/proofs/systems/sp1-compressed/verifier-wasm.ts";
import { definition, PUBLIC_VALUES, recorded, TEXT_HASH } from "./recorded.ts";

const wasm = Reflect.get(globalThis, "WebAssembly");
beforeAll(async () => installSp1Verifier(compileModule(await sp1Wasm())));
afterAll(() => installSp1Verifier(undefined));

const valid = recorded("valid");
/** Byte offsets of fields in the proof file. */
const STATED = 116;
const FIRST_TENSOR = STATED + 4 * 187 + 32;
const PROOF_END = readProofFile(valid).proof.length;
const KEY_INDEX = PROOF_END - 18 * 32 - 16;
const LAST_COLUMN_COUNT = KEY_INDEX - 32 - 72 - 8;

function verdict(
  proof: Uint8Array,
  { program_vkey = String(definition.program_vkey), ...statement }: Record<string, unknown> = {},
) {
  const verify = registeredVerifier(circuitDefinition.parse({ ...definition, program_vkey }));
  return verify({ public_inputs: [], ...statement }, { proof });
}

const refused = (words: string) => ({ valid: false, reason: expect.stringContaining(words) });
const blamesProver = (words: string) => ({ ...refused(words), wrong_prover: true });
const isDamaged = (words: string) => ({ ...refused(words), damaged_file: true });

/** Returns a copy of the file with `change` applied to the 32-bit word at offset `at`. */
function changed(at: number, change: (word: number) => number, file = valid): Buffer {
  const copy = Buffer.from(file);
  copy.writeUInt32LE(change(copy.readUInt32LE(at)) >>> 0, at);
  return copy;
}

test("a real proof is accepted only if its public values match the task's expect", () => {
  const accepted = { valid: true, public_inputs: [], public_values: PUBLIC_VALUES };
  expect(verdict(valid, { public_values: { prefix: TEXT_HASH } })).toEqual(accepted);
  expect(verdict(valid, { public_values: { prefix: "0x00" } })).toEqual({
    ...refused("expect"),
    mismatch: true,
  });
  expect(verdict(valid, { public_values: { sha256: "0".repeat(64) } })).toEqual({
    ...refused("expect"),
    mismatch: true,
  });
});

test("a proof is rejected for a different program, even if the file is edited to claim that program", () => {
  const programVkey = `0x${(BigInt(definition.program_vkey) ^ 1n).toString(16).padStart(64, "0")}`;
  expect(verdict(valid, { program_vkey: programVkey })).toEqual(blamesProver("another program"));
  const claiming = changed(STATED + 4 * 143, (word) => word ^ 1);
  expect(verdict(claiming, { program_vkey: programVkey })).toEqual(refused("verifier rejected"));
});

test("changed public values are rejected, even if their hash in the file is updated too", () => {
  const other = changed(PROOF_END + 8 + 32, (lines) => lines + 1);
  expect(verdict(other)).toEqual(refused("differ from those that the program committed"));
  const hash = createHash("sha256").update(readProofFile(other).public_values).digest();
  for (const [i, byte] of hash.entries()) other.writeUInt32LE(byte, STATED + 4 * (32 + i));
  expect(verdict(other)).toEqual(refused("verifier rejected"));
});

test("a proof of a program that panicked is rejected, although SP1's verifier accepts it", () => {
  const panic = recorded("panic");
  const { proof, program } = readProofFile(panic);
  expect(verifyCompressedProof(proof, program)).toBe(true);
  expect(verdict(panic)).toEqual(refused("exit code 1"));
  expect(verdict(changed(STATED + 4 * 170, () => 0, panic))).toMatchObject({ valid: false });
});

test("an incomplete proof is rejected, even if the file marks it as complete", () => {
  const incomplete = recorded("incomplete");
  expect(verdict(incomplete)).toEqual(refused("incomplete"));
  const { proof, program } = readProofFile(incomplete);
  expect(verifyCompressedProof(proof, program)).toBe(false);
  expect(
    verifyCompressedProof(readProofFile(changed(STATED + 4 * 168, () => 1, incomplete)).proof, program),
  ).toBe(false);
});

test("a flipped bit is detected in every part of the file", () => {
  const spread = (from: number, to: number, count: number) =>
    Array.from({ length: count }, (_, i) => from + Math.floor((i * (to - from)) / count));
  // The bulk of the file is Merkle openings, so we sample its start and end more densely.
  const places = [
    ...spread(0, 40_000, 12),
    ...spread(40_000, PROOF_END - 10_000, 6),
    ...spread(PROOF_END - 10_000, PROOF_END, 6),
    ...spread(PROOF_END, valid.length, valid.length - PROOF_END),
  ];
  const accepted = places.filter(
    (at) => verdict(Buffer.from(valid).fill(valid.readUInt8(at) ^ 1, at, at + 1)).valid,
  );
  expect(accepted).toEqual([]);
});

test("a file that is truncated or has trailing bytes is rejected", () => {
  for (const length of [0, 3, STATED, 600_000, PROOF_END, valid.length - 1])
    expect(verdict(valid.subarray(0, length))).toEqual(isDamaged("is truncated"));
  expect(verdict(Buffer.concat([valid, Buffer.of(0)]))).toEqual(isDamaged("1 trailing byte"));
  const tee = Buffer.concat([valid.subarray(0, -1), Buffer.of(1), Buffer.alloc(8)]);
  expect(verdict(tee)).toEqual(blamesProver("tee_proof"));
  expect(verdict(Buffer.from(valid).fill("v6.0.0", valid.length - 7, valid.length - 1))).toEqual(
    blamesProver("it is for v6.0.0"),
  );
});

test("a file from another version blames the prover, even if its layout can't be parsed", () => {
  const otherLayout = changed(STATED, () => KOALA_BEAR).fill("v5.0.0", valid.length - 7, valid.length - 1);
  for (const file of [otherLayout, otherLayout.subarray(0, -1)])
    expect(verdict(file)).toEqual(blamesProver("it is for v5.0.0"));
});

test("a file of zeros is damaged, although it begins like a core proof", () => {
  expect(verdict(Buffer.alloc(valid.length))).toEqual(isDamaged("core proof"));
});

test("a proof from another proving mode blames the prover", () => {
  expect(verdict(changed(0, () => 0))).toEqual(blamesProver("it looks like a core proof"));
});

test.each([
  ["an element that needs reducing", STATED + 4 * 170, KOALA_BEAR, "outside the field"],
  ["an index above the tree of keys", KEY_INDEX, 2 ** 18, "not one of SP1's"],
])("rejects %s, although SP1's verifier accepts it", (_, at, added, reason) => {
  const file = changed(at, (word) => word + added);
  expect(verifyCompressedProof(file.subarray(0, PROOF_END), readProofFile(valid).program)).toBe(true);
  expect(verdict(file)).toEqual(isDamaged(reason));
});

test("a tensor with fewer items than its dimensions require is rejected before verification", () => {
  const fewer = changed(FIRST_TENSOR, (length) => length - 1);
  const file = Buffer.concat([fewer.subarray(0, FIRST_TENSOR + 8), fewer.subarray(FIRST_TENSOR + 8 + 16)]);
  expect(verdict(file)).toEqual(isDamaged("does not match its dimensions"));
});

test("a forged column count can't exhaust memory, and the next proof gets a fresh WebAssembly instance", async () => {
  const { Instance } = wasm;
  const memories: { readonly buffer: ArrayBuffer }[] = [];
  wasm.Instance = class extends Instance {
    constructor(...args: readonly unknown[]) {
      super(...args);
      memories.push(this.exports.memory);
    }
  };
  onTestFinished(() => {
    wasm.Instance = Instance;
  });
  installSp1Verifier(compileModule(await sp1Wasm()));
  const forged = changed(LAST_COLUMN_COUNT, () => 2 ** 25);
  expect(verdict(forged)).toEqual(isDamaged("too many columns"));
  expect(verifyCompressedProof(forged.subarray(0, PROOF_END), readProofFile(valid).program)).toBe(false);
  expect([verdict(valid).valid, verdict(valid).valid]).toEqual([true, true]);
  expect(memories).toHaveLength(2);
  expect(Math.max(...memories.map(({ buffer }) => buffer.byteLength))).toBeLessThanOrEqual(2 ** 24);
});
