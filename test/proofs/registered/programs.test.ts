// Tests that SP1 and RISC Zero proofs of every version are accepted, and that changing any field gets them
// rejected.

import { blake3 } from "@noble/hashes/blake3.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, hexToBytes } from "@noble/hashes/utils.js";
import { describe, expect, test } from "vitest";
import { checkDefinition, registeredVerifier, statementOf } from "../../../src/proofs/registered/index.ts";
import { risc0Versions, structDigest } from "../../../src/proofs/systems/risc0/system.ts";
import { sp1Versions } from "../../../src/proofs/systems/sp1/wraps.ts";
import type { RegisteredStatement } from "../../../src/proofs/systems/system.ts";
import { unsafeReplaceWrapKeys } from "../../../src/proofs/systems/zkvm/wrap.ts";
import type { Verdict } from "../../../src/proofs/verification/malformed.ts";
import { trapdoor } from "../trapdoor.ts";
import { define, flipped, refusedSp1Proofs, risc0Fixture, risc0Listing, sp1Fixture } from "./fixtures.ts";

unsafeReplaceWrapKeys((signals) => trapdoor(signals).key);

const UNPINNED: RegisteredStatement = { public_inputs: [] };
const NO_PAIRING = "the pairing equation does not hold";
/** The point that each 32-byte word of a proof belongs to. Changing a word moves that point off the curve. */
const WORDS = ["pi_a", "pi_a", "pi_b", "pi_b", "pi_b", "pi_b", "pi_c", "pi_c"];

function reasonOf(verdict: Verdict): string {
  expect(verdict.valid).toBe(false);
  return verdict.valid ? "" : verdict.reason;
}

function statement(definition: ReturnType<typeof define>, expected: unknown): RegisteredStatement {
  const result = statementOf(definition, { input: {}, context: "0", expect: expected });
  if (!result.ok) throw new Error(`${result.field} ${result.detail}`);
  return result.statement;
}

describe.each(sp1Versions.map(({ version }) => version))("SP1 %s", (version) => {
  const { program_vkey, public_inputs, public_values, proof } = sp1Fixture(version);
  const verify = registeredVerifier(define({ system: "sp1", program_vkey, versions: [version] }));
  const reason = (changed: object) =>
    reasonOf(verify(UNPINNED, { proof: { proof, public_values, ...changed } }));

  test("a proof is accepted, and its output returned", () => {
    const output = { valid: true, public_inputs, public_values, proof: { proof } };
    expect(verify(UNPINNED, { proof: { proof, public_values } })).toEqual(output);
    expect(verify(UNPINNED, { proof: { proof, public_values }, public_inputs })).toEqual(output);
  });

  test("a proof with a flipped bit in any field is rejected", () => {
    const head = version.startsWith("6") ? 4 + 3 * 32 : 4;
    expect(reason({ proof: flipped(proof, 0) })).toMatch(/^unknown selector 0x[0-9a-f]{8}: /);
    WORDS.forEach((point, i) => {
      expect(reason({ proof: flipped(proof, head + 32 * i + 31) })).toBe(`${point} is not on the curve`);
    });
    expect(reason({ public_values: flipped(public_values, 0) })).toBe(NO_PAIRING);
    expect(reason({ public_values: `${public_values}00` })).toBe(NO_PAIRING);
    const other = registeredVerifier(
      define({ system: "sp1", program_vkey: flipped(program_vkey, -1), versions: [version] }),
    );
    expect(reasonOf(other(UNPINNED, { proof: { proof, public_values } }))).toBe(NO_PAIRING);
    const signals = public_inputs.toSpliced(1, 1, "1");
    expect(reasonOf(verify(UNPINNED, { proof: { proof, public_values }, public_inputs: signals }))).toBe(
      "public input 1 does not match the task",
    );
  });

  test("a proof of the wrong length is rejected", () => {
    const bytes = proof.length / 2 - 1;
    const message = `an SP1 ${version} proof must be ${bytes} bytes, but this one is`;
    expect(reason({ proof: proof.slice(0, -2) })).toBe(`${message} ${bytes - 1}`);
    expect(reason({ proof: `${proof}00` })).toBe(`${message} ${bytes + 1}`);
  });
});

describe("SP1 6", () => {
  const { program_vkey, public_values, proof } = sp1Fixture("6.1");
  const verify = registeredVerifier(define({ system: "sp1", program_vkey }));

  test.each([
    ["exit code", 4 + 31, "the program failed with exit code 1"],
    ["vk root", 4 + 32 + 31, "the vk root does not match SP1 6.1"],
    ["nonce", 4 + 64 + 31, NO_PAIRING],
  ])("a changed %s is rejected", (_, byte, expected) => {
    const verdict = verify(UNPINNED, { proof: { proof: flipped(proof, byte), public_values } });
    expect(reasonOf(verdict)).toBe(expected);
  });

  test("another vk root blames the prover, but a failed program doesn't", () => {
    const changedAt = (byte: number) =>
      verify(UNPINNED, { proof: { proof: flipped(proof, byte), public_values } });
    expect(changedAt(4 + 32 + 31)).toHaveProperty("wrong_prover", true);
    expect(changedAt(4 + 31)).not.toHaveProperty("wrong_prover");
  });

  test("every forged proof is rejected for the expected reason", () => {
    for (const { proof, reason } of refusedSp1Proofs()) {
      expect(reasonOf(verify(UNPINNED, { proof: { proof, public_values } }))).toContain(reason);
    }
  });

  test("a program may hash its values with BLAKE3, while `expect` still uses SHA-256", () => {
    const { proof, public_inputs } = sp1Fixture("6.1", blake3);
    const expected = statement(define({ system: "sp1", program_vkey }), { equals: public_values });
    expect(verify(expected, { proof: { proof, public_values } })).toMatchObject({
      valid: true,
      public_inputs,
    });
  });

  test("the mock prover's empty proof is rejected", () => {
    expect(reasonOf(verify(UNPINNED, { proof: { proof: "0x", public_values } }))).toContain(
      "SP1_PROVER=mock",
    );
  });
});

describe.each(risc0Versions.map(({ version }) => version))("RISC Zero %s", (version) => {
  const { image_id, public_inputs, journal, seal } = risc0Fixture(version);
  const versions = risc0Listing(version);
  const verify = registeredVerifier(define({ system: "risc0", image_id, versions }));
  const reason = (changed: object) => reasonOf(verify(UNPINNED, { proof: { seal, journal, ...changed } }));

  test("a receipt is accepted, and its journal returned", () => {
    const output = { valid: true, public_inputs, public_values: journal, proof: { seal } };
    expect(verify(UNPINNED, { proof: { seal, journal } })).toEqual(output);
  });

  test("a receipt with a flipped bit in any field is rejected", () => {
    expect(reason({ seal: flipped(seal, 3) })).toMatch(/^unknown selector 0x[0-9a-f]{8}: /);
    WORDS.forEach((point, i) => {
      expect(reason({ seal: flipped(seal, 4 + 32 * i + 31) })).toBe(`${point} is not on the curve`);
    });
    expect(reason({ journal: flipped(journal, -1) })).toBe(NO_PAIRING);
    const other = registeredVerifier(define({ system: "risc0", image_id: flipped(image_id, 0), versions }));
    expect(reasonOf(other(UNPINNED, { proof: { seal, journal } }))).toBe(NO_PAIRING);
  });

  test("a receipt with another version's selector is rejected", () => {
    for (const { version: other, selector } of risc0Versions.filter((entry) => entry.version !== version)) {
      const relabelled = { seal: `0x${selector}${seal.slice(10)}`, journal };
      const both = registeredVerifier(define({ system: "risc0", image_id, versions: [version, other] }));
      expect(reasonOf(both(UNPINNED, { proof: relabelled }))).toBe(NO_PAIRING);
      if (!versions.includes(other))
        expect(reasonOf(verify(UNPINNED, { proof: relabelled }))).toContain(`comes from RISC Zero ${other}`);
    }
  });

  test("a fake receipt from dev mode is rejected", () => {
    expect(reason({ seal: `0xffffffff${seal.slice(10)}` })).toContain("RISC0_DEV_MODE");
    expect(reason({ seal: "0xffffffff" })).toContain("RISC0_DEV_MODE");
  });
});

test("each RISC Zero selector can be derived from the verifying key and the control root", () => {
  const words = (...numbers: readonly (string | undefined)[]) =>
    sha256(
      hexToBytes(
        numbers
          .map((n) =>
            BigInt(n ?? 0)
              .toString(16)
              .padStart(64, "0"),
          )
          .join(""),
      ),
    );
  const g1 = ([x, y]: readonly string[]) => words(x, y);
  const g2 = ([x, y]: readonly (readonly string[])[]) => words(x?.[1], x?.[0], y?.[1], y?.[0]);
  for (const { key, control_id, control_root, selector } of risc0Versions) {
    const points = key.IC.map(g1).reduceRight<Uint8Array>(
      (rest, point) => structDigest("risc0_groth16.VerifyingKey.IC", [point, rest]),
      new Uint8Array(32),
    );
    const keyDigest = structDigest("risc0_groth16.VerifyingKey", [
      g1(key.vk_alpha_1),
      g2(key.vk_beta_2),
      g2(key.vk_gamma_2),
      g2(key.vk_delta_2),
      points,
    ]);
    const controlId = hexToBytes(control_id.toString(16).padStart(64, "0")).reverse();
    const parts = [hexToBytes(control_root), controlId, keyDigest];
    const parameters = structDigest("risc0.Groth16ReceiptVerifierParameters", parts);
    expect(bytesToHex(parameters.subarray(0, 4))).toBe(selector);
  }
});

describe("versions", () => {
  test("versions with a known defect must be listed explicitly, and cause a warning", () => {
    const { program_vkey, public_values, proof } = sp1Fixture("6.0");
    const byDefault = registeredVerifier(define({ system: "sp1", program_vkey }));
    expect(reasonOf(byDefault(UNPINNED, { proof: { proof, public_values } }))).toBe(
      "the proof comes from SP1 6.0 (it has a soundness defect, GHSA-63x8-x938-vx33, fixed in 6.1.0), " +
        "but the circuit accepts 5.0, 6.1",
    );
    const named = checkDefinition(define({ system: "sp1", program_vkey, versions: ["6.0", "6.1"] }));
    expect(named).toMatchObject({
      ok: true,
      binds: [],
      warnings: [expect.stringContaining("expect.prefix"), expect.stringContaining("GHSA-63x8-x938-vx33")],
    });
  });

  test.for([
    [undefined, ["3.2"]],
    [["3.1"], ["3.2"]],
    [["3.1", "3.1"], ["3.2"]],
    [["3.2"], ["3.2"]],
    [["3.0"], ["3.0"]],
    [
      ["3.0", "3.1"],
      ["3.0", "3.1"],
    ],
    [
      ["3.1", "3.2"],
      ["3.1", "3.2"],
    ],
  ] as const)("a RISC Zero circuit that lists %j accepts %j", ([versions, expected]) => {
    const accepted = risc0Versions.filter(({ version }) => {
      const { image_id, seal, journal } = risc0Fixture(version);
      const verify = registeredVerifier(define({ system: "risc0", image_id, versions }));
      return verify(UNPINNED, { proof: { seal, journal } }).valid;
    });
    expect(accepted.map(({ version }) => version)).toEqual(expected);
  });

  test("an unknown version or an out-of-range program key is rejected", () => {
    const { program_vkey } = sp1Fixture("6.1");
    expect(checkDefinition(define({ system: "sp1", program_vkey, versions: ["7.0"] }))).toEqual({
      ok: false,
      reason: "SP1 7.0 is not a supported proof version: choose from 4.0, 5.0, 6.0, 6.1",
    });
    const tooLarge = define({ system: "sp1", program_vkey: `0x${"f".repeat(64)}` });
    expect(checkDefinition(tooLarge)).toMatchObject({ ok: false, reason: expect.stringContaining("0x00") });
  });

  test.each(["sp1", "sp1-compressed"])(
    "%s rejects a key from hash_bytes(), and names bytes32()",
    (system) => {
      const definition = define({ system, program_vkey: `0x${"1b2c3d4e".repeat(8)}` });
      expect(checkDefinition(definition)).toMatchObject({
        ok: false,
        reason: expect.stringContaining("bytes32()"),
      });
    },
  );
});

describe("expected public values", () => {
  const { image_id, journal, seal } = risc0Fixture("3.2");
  const definition = define({ system: "risc0", image_id });
  const verify = registeredVerifier(definition);
  const digest = bytesToHex(sha256(hexToBytes(journal.slice(2))));

  test.each([
    ["nothing", undefined],
    ["their hash", { sha256: digest }],
    ["their hash with 0x", { sha256: `0x${digest.toUpperCase()}` }],
    ["their beginning", { prefix: journal.slice(0, 12) }],
    ["all of them", { equals: journal.toUpperCase().replace("0X", "0x") }],
  ])("accepts the proof if the task specifies %s", (_, expected) => {
    expect(verify(statement(definition, expected), { proof: { seal, journal } }).valid).toBe(true);
  });

  test.each([
    ["another hash", { sha256: "0".repeat(64) }, "the SHA-256 of journal does not match the task's expect"],
    ["another beginning", { prefix: "0x6b" }, "journal does not start with the task's 1-byte expect.prefix"],
    [
      "a longer beginning",
      { prefix: `${journal}00` },
      "journal does not start with the task's 22-byte expect.prefix",
    ],
    ["other values", { equals: `${journal}00` }, "the SHA-256 of journal does not match the task's expect"],
  ])("rejects the proof if the task expects %s", (_, expected, reason) => {
    expect(reasonOf(verify(statement(definition, expected), { proof: { seal, journal } }))).toBe(reason);
  });

  test.each([
    [{}],
    [{ sha256: digest, prefix: "0x" }],
    [{ prefix: "0x0" }],
    [{ prefix: `0x${"00".repeat(4_097)}` }],
    [{ sha256: "12" }],
    ["0x"],
    [null],
    [[]],
  ])("rejects %j as a value of `expect`", (expected) => {
    expect(statementOf(definition, { input: {}, context: "0", expect: expected })).toMatchObject({
      ok: false,
      field: expect.stringMatching(/^expect(?:\.sha256|\.prefix)?$/),
      detail: expect.stringMatching(/^must /),
    });
  });
});

test("the error for an unknown selector lists only the versions that the circuit accepts", () => {
  const { image_id, journal } = risc0Fixture("3.2");
  const verify = registeredVerifier(define({ system: "risc0", image_id, versions: ["3.2"] }));
  expect(reasonOf(verify(UNPINNED, { proof: { seal: "0x01020304", journal } }))).toBe(
    "unknown selector 0x01020304: check the prover's version and mode. The circuit accepts a Groth16 wrap from RISC Zero 3.2 (0x2f34b762)",
  );
});

test("a compressed proof's file blames the prover if the circuit requires a wrap", () => {
  const verify = registeredVerifier(define({ system: "sp1", program_vkey: sp1Fixture("6.1").program_vkey }));
  expect(verify(UNPINNED, { proof: { file_id: "compressed" } })).toHaveProperty("wrong_prover", true);
});

test("a malformed or oversized submission is rejected with a specific reason", () => {
  const { program_vkey, proof } = sp1Fixture("6.1");
  const verify = registeredVerifier(define({ system: "sp1", program_vkey }));
  const largest = `0x${bytesToHex(new Uint8Array(256_000).fill(7))}`;
  for (const [submitted, reason] of [
    [undefined, "must be an object with the fields proof and public_values"],
    [null, "must be an object"],
    ["0x", "must be an object"],
    [{ proof }, "must be an object with the fields"],
    [{ proof, public_values: "0x", vkey: program_vkey }, "must be an object with the fields"],
    [{ proof, public_values: 7 }, "public_values must be a string that starts with 0x"],
    [{ proof, public_values: "0x1" }, "public_values must have an even number of hexadecimal digits"],
    [{ proof, public_values: "0xzz" }, "public_values must have an even number of hexadecimal digits"],
    [{ proof: proof + "00".repeat(1_000), public_values: "0x" }, "proof is longer than 1024 bytes"],
    [{ proof: "0x43", public_values: "0x" }, "unknown selector 0x43"],
    [{ proof, public_values: `${largest}00` }, "public_values is longer than 256000 bytes"],
    [{ proof, public_values: largest }, NO_PAIRING],
  ] as const) {
    expect(reasonOf(verify(UNPINNED, { proof: submitted }))).toContain(reason);
  }
});
