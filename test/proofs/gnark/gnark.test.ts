// Groth16 with commitments and PLONK, with proofs of the real gnark. `npm run trial -- conformance` adds those of other projects.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { bn254 } from "../../../src/proofs/curves/bn254.ts";
import { installCurve } from "../../../src/proofs/curves/index.ts";
import { judged } from "../../../src/proofs/malformed.ts";
import {
  checkDefinition,
  circuitDefinition,
  immutablePart,
  registeredVerifier,
  vkHash,
} from "../../../src/proofs/registered/index.ts";
import { atOnce } from "../../../src/proofs/steps.ts";
import { type Fields, isObject, keyVerifier } from "../../../src/proofs/systems/circom/protocol.ts";
import { publicWitness } from "../../../src/proofs/systems/gnark/files.ts";
import { storedKey } from "../../../src/proofs/systems/gnark-plonk/key.ts";
import { systemOf } from "../../../src/proofs/systems/index.ts";
import { protocols } from "../../../src/proofs/systems/protocols.ts";
import { verifySp1 } from "../../../src/proofs/systems/sp1/system.ts";
import { plonkWrap } from "../../../src/proofs/systems/sp1/wraps.ts";
import { withOneWordChanged } from "../../conformance/changes.ts";
import { mcl } from "../agreement.ts";
import { define, sp1Fixture } from "../registered/fixtures.ts";
import { type GnarkVector, gnarkVector, validGnarkVectors } from "./vectors.ts";

beforeAll(() => installCurve(bn254, () => mcl));
afterAll(() => installCurve(bn254, () => bn254));

const { Fr, Fp } = bn254;

function bodyOf(made: GnarkVector, change: object = {}): object {
  const signals = publicWitness(made.public).map((_, i) => ({ name: `s${i}` }));
  return {
    system: made.system,
    verifying_key: made.vk,
    commitment_hash: made.commitment_hash,
    signals,
    ...change,
  };
}

function keyVerdict(made: GnarkVector, change: object): string {
  const { data, error } = circuitDefinition.safeParse(bodyOf(made, change));
  if (data === undefined) return error.issues[0]?.message ?? "";
  const check = checkDefinition(data);
  return check.ok ? "accepted" : check.reason;
}

function verifierOf(made: GnarkVector, change?: object) {
  const verify = registeredVerifier(define(bodyOf(made, change)));
  const signals = publicWitness(made.public);
  return (proof: unknown, public_inputs: unknown = signals) =>
    verify({ public_inputs: signals.map(() => null) }, { proof, public_inputs });
}

const said = (verdict: { readonly valid: boolean; readonly reason?: string }): string =>
  verdict.reason ?? "accepted";

/** Each point negated, so that it stays on its curve, and each scalar increased. */
function withOneElementChanged(value: unknown): unknown[] {
  const negated = (y: unknown): unknown =>
    isObject(y) ? { A0: negated(y.A0), A1: negated(y.A1) } : String(Fp.neg(BigInt(String(y))));
  if (isObject(value) && "Y" in value)
    return [value.Y === 0 ? { X: 1, Y: 2 } : { ...value, Y: negated(value.Y) }];
  if (Array.isArray(value))
    return value.flatMap((part, i) => withOneElementChanged(part).map((changed) => value.with(i, changed)));
  if (!isObject(value)) return [String(Fr.add(BigInt(String(value)), 1n))];
  return Object.entries(value).flatMap(([name, part]) =>
    withOneElementChanged(part ?? []).map((changed) => ({ ...value, [name]: changed })),
  );
}

describe.each(validGnarkVectors())("gnark $name", (made) => {
  const { vk, vk_raw, proof, proof_raw, proof_solidity } = made.files;
  const signals = publicWitness(made.public);

  test("the key is the same circuit in every form, also as it is stored", () => {
    const definition = define(bodyOf(made));
    expect(checkDefinition(definition).ok).toBe(true);
    expect(define(definition)).toEqual(definition);
    for (const verifying_key of [vk, vk_raw].filter(Boolean))
      expect(define(bodyOf(made, { verifying_key }))).toEqual(definition);
  });

  test("the proof is accepted in every form, and is stored in one that the key alone verifies", () => {
    const verify = verifierOf(made);
    const verdict = verify(made.proof);
    expect(verdict).toMatchObject({ valid: true, public_inputs: signals });
    const forms = [proof, proof_raw, made.system === "groth16" && proof_solidity].filter(Boolean);
    for (const bytes of forms) expect(verify({ proof: bytes })).toEqual(verdict);
    const stored = (verdict as { readonly proof: Fields }).proof;
    expect(said(verify(stored))).toBe("accepted");
    const { verifying_key } = define(bodyOf(made)) as { readonly verifying_key: object };
    expect(said(atOnce(keyVerifier(protocols[made.system], verifying_key)(stored, signals)))).toBe(
      "accepted",
    );
    if (proof_solidity !== undefined && !("pi_a" in stored))
      expect(JSON.parse(`[${protocols[made.system].calldata(stored, signals)}]`)).toEqual([
        proof_solidity,
        signals.map((signal) => `0x${BigInt(signal).toString(16).padStart(64, "0")}`),
      ]);
  });
});

describe.each(
  [
    "0.16-groth16-three",
    "0.10-groth16-range-keccak256",
    "0.10-groth16-only-public",
    "0.16-plonk-three",
    "0.16-plonk-plain",
  ].map(gnarkVector),
)("a changed proof of gnark $name", (made) => {
  const signals = publicWitness(made.public);

  test("is refused, whichever point, scalar, word or public input differs", () => {
    const verify = verifierOf(made);
    const elements = withOneElementChanged(made.proof);
    expect(elements.length).toBeGreaterThanOrEqual(made.system === "groth16" ? 5 : 16);
    for (const proof of elements) expect(said(verify(proof))).toMatch(/pairing equation|prove knowledge/);
    for (const proof of withOneWordChanged({ proof: made.files.proof_raw }))
      expect(verify(proof).valid).toBe(false);
    for (const changed of withOneElementChanged(signals))
      expect(verify(made.proof, changed).valid).toBe(false);
    expect(said(verify(made.proof, signals.with(0, String(15n + Fr.ORDER))))).toContain("not a canonical");
  });

  test("is refused if it is cut off, is longer, or has another number of commitments", () => {
    const verify = verifierOf(made);
    const { proof } = made.files;
    for (let length = 2; length < proof.length; length += 62)
      expect(verify({ proof: proof.slice(0, length) }).valid).toBe(false);
    expect(said(verify({ proof: `${proof}00` }))).toContain("1 trailing byte");
    const name = made.system === "groth16" ? "Commitments" : "Bsb22Commitments";
    const more = [...(made.proof[name] as unknown[]), { X: 1, Y: 2 }];
    expect(said(verify({ ...made.proof, [name]: more }))).toBe(
      `${name} is not a list of length ${more.length - 1}`,
    );
    expect(said(verify({ ...made.proof, more: 1 }))).toContain("has fields other than");
  });
});

describe.each(["0.16-groth16-three", "0.16-plonk-three"].map(gnarkVector))("$name", (made) => {
  test("verifies on noble too, as in the dashboard", () => {
    const { verifying_key } = define(bodyOf(made)) as { readonly verifying_key: object };
    const { proof } = verifierOf(made)(made.proof) as { readonly proof: unknown };
    const verify = keyVerifier(protocols[made.system], verifying_key, bn254);
    expect(said(atOnce(verify(proof, publicWitness(made.public))))).toBe("accepted");
  });

  test("is another circuit under another hash, whose refusal names commitment_hash", () => {
    const hashes = [undefined, "default", "keccak256", "sha256"];
    const names = hashes.map((commitment_hash) => vkHash(define(bodyOf(made, { commitment_hash }))));
    expect(names.map((name) => names.indexOf(name))).toEqual([0, 0, 2, 3]);
    expect(said(verifierOf(made, { commitment_hash: "sha256" })(made.proof))).toContain(
      "commitment_hash (sha256)",
    );
  });

  test("is read from what a command prints, but never with a secret witness", () => {
    const { output } = systemOf(define(bodyOf(made)));
    const public_inputs = ["15", "8", String(Fr.ORDER - 2n)];
    const { proof } = made.files;
    expect(output.parse({ proof, public: made.public })).toEqual({ proof: { proof }, public_inputs });
    expect(output.parse({ proof: made.proof, public: { Product: 15, Sums: [8, -2] } })).toEqual({
      proof: made.proof,
      public_inputs,
    });
    const secret = `0x000000020000000100000003${made.public.slice(26)}`;
    expect(output.safeParse({ proof, public: secret }).error?.message).toContain("contains secret values");
  });

  test("a key's file that is cut off or of the other system is refused", () => {
    const file = made.files.vk ?? "";
    for (const verifying_key of ["", "0x", file.slice(0, 300), file.slice(0, -2), `${file}00`])
      expect(keyVerdict(made, { verifying_key })).toContain("cannot be read");
    const system = made.system === "groth16" ? "gnark-plonk" : "groth16";
    expect(keyVerdict(made, { system, verifying_key: file })).toContain("cannot be read");
  });
});

describe("a Groth16 key with commitments", () => {
  const made = gnarkVector("0.16-groth16-three");
  const keys = made.vk.CommitmentKeys as readonly [Fields, Fields, Fields];
  const changed = (change: object) => keyVerdict(made, { verifying_key: { ...made.vk, ...change } });

  test("is refused if gnark 0.10 made it for several", () => {
    const old = gnarkVector("0.10-groth16-three-forgeable");
    for (const verifying_key of [old.vk, old.files.vk])
      expect(keyVerdict(old, { verifying_key })).toContain("GHSA-q3hw-3gm4-w5cr");
  });

  test("is refused if it would not bind them", () => {
    const [first, second] = keys;
    expect(changed({ CommitmentKeys: keys.with(0, { G: first.G, GSigmaNeg: first.G }) })).toContain(
      "anyone can forge",
    );
    expect(changed({ CommitmentKeys: keys.with(2, { ...first, G: second.GSigmaNeg }) })).toContain(
      "does not match the first",
    );
    expect(changed({ CommitmentKeys: keys.slice(1) })).toContain("CommitmentKeys is not a list of length 3");
    // The first commitment can name the three signals, and not its own hash.
    for (const wires of [[0], [4], ["1"], 1])
      expect(changed({ PublicAndCommitmentCommitted: [wires, [], []] })).toContain("wires from 1 to 3");
  });

  test("may say GSigma, as gnark 0.11 does", () => {
    const CommitmentKeys = keys.map(({ G, GSigmaNeg }) => ({ G, GSigma: GSigmaNeg }));
    expect(define(bodyOf(made, { verifying_key: { ...made.vk, CommitmentKeys } }))).toEqual(
      define(bodyOf(made)),
    );
  });

  test("refuses a proof in the format of snarkjs, which would leave them out", () => {
    const plain = gnarkVector("0.16-groth16-plain");
    const { proof } = verifierOf(plain)(plain.proof) as { readonly proof: unknown };
    expect(said(verifierOf(made)(proof))).toContain("has fields other than Ar");
  });
});

test("a key of gnark 0.8 is refused if it has a commitment, whose challenge would become a public signal", () => {
  const made = gnarkVector("0.10-groth16-plain");
  const withInfo = (Committed: readonly number[] | null) =>
    keyVerdict(made, { verifying_key: { ...made.vk, CommitmentInfo: { Committed } } });
  expect(withInfo(null)).toBe("accepted");
  expect(withInfo([3])).toContain("a commitment from gnark 0.8");
});

test("the router reads only a few compressed points of a key, because it cannot pause there", () => {
  const made = gnarkVector("0.16-groth16-plain");
  const head = made.files.vk?.slice(0, 2 + 2 * 288) ?? "";
  const verifying_key = `${head}00000100${head.slice(2, 66).repeat(256)}`;
  expect(keyVerdict(made, { verifying_key })).toContain("write it with WriteRawTo");
});

test("a degenerate key of gnark's PLONK is refused", () => {
  const made = gnarkVector("0.16-plonk-three");
  const { G1, G2 } = made.vk.Kzg as { readonly G1: unknown; readonly G2: readonly unknown[] };
  const changes: readonly (readonly [object, string])[] = [
    [{ Kzg: { G1, G2: [G2[0], G2[0]] } }, "anyone can forge"],
    [{ Kzg: { G1: { X: 1, Y: 3 }, G2 } }, "BN254 only"],
    [{ Size: 12 }, "Size is not"],
    [{ Size: 2 }, "above Size"],
    [{ Generator: -1 }, "Generator is not"],
    [{ CosetShift: made.vk.Generator }, "distinct cosets"],
    [{ CommitmentConstraintIndexes: [1, 2, 1] }, "not a unique gate index"],
    [{ CommitmentConstraintIndexes: [1, 2, made.vk.Size] }, "not a unique gate index"],
    [{ S: Array(3).fill({ X: 0, Y: 0 }) }, "S[0] is the point at infinity"],
  ];
  for (const [change, reason] of changes)
    expect(keyVerdict(made, { verifying_key: { ...made.vk, ...change } })).toContain(reason);
});

describe("SP1's PLONK wrap", () => {
  const made = gnarkVector("0.16-plonk-wrap");
  const { program_vkey, public_inputs, public_values, proof: groth16 } = sp1Fixture("6.1");
  const proof = `0x5a093a2f${groth16.slice(10, 10 + 3 * 64)}${made.files.proof_solidity?.slice(2)}`;
  const key = storedKey(made.vk);
  const wrap = { ...plonkWrap, versions: plonkWrap.versions.map((version) => ({ ...version, key })) };
  const underOurKey = (given: unknown) => atOnce(judged(verifySp1(wrap, { program_vkey }, undefined, given)));
  const underRealKey = (change: object, given: string) =>
    said(
      registeredVerifier(define({ system: "sp1", program_vkey, ...change }))(
        { public_inputs: [] },
        { proof: { proof: given, public_values } },
      ),
    );

  test("is accepted, and refused with any changed word", () => {
    expect(underOurKey({ proof, public_values })).toEqual({
      valid: true,
      public_inputs,
      public_values,
      proof: { proof },
    });
    const changed = withOneWordChanged({ proof, public_values });
    expect(changed.map((given) => underOurKey(given).valid)).toEqual(Array(1 + 3 + 27 + 1).fill(false));
    const nonce = (7n + Fr.ORDER).toString(16).padStart(64, "0");
    const aliased = proof.slice(0, 10 + 2 * 64) + nonce + proof.slice(10 + 3 * 64);
    expect(said(underOurKey({ proof: aliased, public_values }))).toContain(
      "public signal 4 is not a canonical",
    );
  });

  test("counts only where the definition names it, and there alone", () => {
    expect(underRealKey({}, proof)).toContain('register a new name with "wrap":"plonk"');
    expect(underRealKey({ wrap: "plonk" }, groth16)).toContain(
      "is a Groth16 wrap, but the circuit accepts PLONK",
    );
    const identities = [undefined, "groth16", "plonk"].map((wrap) =>
      immutablePart(define({ system: "sp1", program_vkey, wrap })),
    );
    expect(identities.map((one) => identities.indexOf(one))).toEqual([0, 0, 2]);
  });

  test("has a usable key for each version, and the cautions of Groth16", () => {
    for (const { version, selector, vk_root } of plonkWrap.versions) {
      const head = vk_root === undefined ? "" : `${"0".repeat(64)}${vk_root}${"0".repeat(64)}`;
      const other = `0x${selector}${head}${proof.slice(10 + 3 * 64)}`;
      expect(underRealKey({ wrap: "plonk", versions: [version] }, other)).toBe(
        "the pairing equation does not hold",
      );
      expect(underRealKey({ wrap: "plonk" }, other).includes("soundness defect")).toBe(
        ["4.0", "6.0"].includes(version),
      );
    }
  });
});
