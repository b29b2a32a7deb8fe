/**
 * Discovers test vectors (proofs and keys) in a directory, by recognizing the formats that upstream projects
 * publish.
 */
import { globSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { circuitDefinition, registeredVerifier } from "../../src/proofs/registered/index.ts";
import { COMMITMENT_HASHES, type Fields } from "../../src/proofs/systems/circom/protocol.ts";
import { isPlonkKey } from "../../src/proofs/systems/gnark/files.ts";
import { systemNamed } from "../../src/proofs/systems/index.ts";
import { BB_FORMAT } from "../../src/proofs/systems/noir/format.ts";
import { protocolNamed } from "../../src/proofs/systems/protocols.ts";
import { risc0Versions } from "../../src/proofs/systems/risc0/system.ts";
import { groth16Wrap, plonkWrap } from "../../src/proofs/systems/sp1/wraps.ts";
import type { ProverOutput } from "../../src/proofs/systems/system.ts";
import { defaultVersions } from "../../src/proofs/systems/zkvm/wrap.ts";
import { isObject } from "../../src/util/objects.ts";

export type Outcome = "verified" | "registered" | "proof refused" | "key refused";

export interface Vector {
  readonly name: string;
  readonly expected: Outcome;
  readonly definition: Fields;
  readonly input?: unknown;
  readonly output?: ProverOutput | undefined;
}

/** Reads a JSON file, or a binary file as a 0x-prefixed hex string. */
function read(path: string): unknown {
  if (path.endsWith(".bin")) return `0x${readFileSync(path, "hex")}`;
  try {
    return JSON.parse(readFileSync(path, "utf8").trim());
  } catch (cause) {
    throw new Error(`${path} is not a JSON file`, { cause });
  }
}

function systemOfKey(key: Fields | string): string {
  if (typeof key === "string")
    return isPlonkKey(Buffer.from(key.slice(2), "hex")) ? "gnark-plonk" : "groth16";
  return "Kzg" in key ? "gnark-plonk" : String(key.protocol ?? "groth16");
}

/**
 * Finds the commitment hash under which the proof verifies, because gnark's published files don't record it.
 * If none works, the vector fails.
 */
function fittingHash(definition: Fields, output: ProverOutput): string | undefined {
  return COMMITMENT_HASHES.find((commitmentHash) => {
    const verify = registeredVerifier(
      circuitDefinition.parse({ ...definition, commitment_hash: commitmentHash }),
    );
    return verify(output, output).valid;
  });
}

/**
 * Builds the vector for a circuit. Its name determines whether the key or the proof is expected to be
 * rejected.
 */
function circuit(name: string, key: Fields | string, made?: Fields): Vector {
  const system = systemOfKey(key);
  const dialect = protocolNamed(system)?.dialect;
  const stored = dialect?.key(key) ?? (key as Fields);
  const count = Number(stored.nPublic);
  const definition = { system, verifying_key: key, signals: count === 0 ? [] : [{ name: "signals", count }] };
  const output = made && systemNamed(system)?.output.parse(made);
  const commitmentHash =
    made?.commitment_hash ??
    (output && dialect?.hasCommitments(stored) ? fittingHash(definition, output) : undefined);
  const ofProof = /older-transcript|invalid/.test(name) ? "proof refused" : "verified";
  return {
    name,
    expected: name.includes("forgeable") ? "key refused" : made === undefined ? "registered" : ofProof,
    definition: { ...definition, commitment_hash: commitmentHash },
    output,
  };
}

function program(name: string, made: Fields, expected: Outcome): Vector {
  const { image_id, program_vkey = made.vkey, wrap } = made;
  const [definition, known] =
    image_id === undefined
      ? [{ system: "sp1", program_vkey, wrap }, (wrap === "plonk" ? plonkWrap : groth16Wrap).versions]
      : [{ system: "risc0", image_id }, risc0Versions];
  // The circuit definition has to list the proof's version only if that version is not accepted by default.
  const own = known.find(({ selector }) => String(made.seal ?? made.proof).startsWith(`0x${selector}`));
  const defaults = defaultVersions(known);
  const versions =
    own === undefined || defaults.includes(own.version) ? undefined : [own.version, ...defaults];
  return {
    name,
    expected,
    definition: { ...definition, versions },
    output: systemNamed(definition.system)?.output.parse(made),
  };
}

/**
 * Builds the vector for a Noir program. Without an ABI, we assume that the program returns all its public
 * inputs.
 */
function noirProgram(name: string, made: Fields): Vector {
  const publicInputs = (made.public_inputs as readonly string[]).map((word) => BigInt(word).toString());
  const returned = { kind: "array", length: publicInputs.length, type: { kind: "field" } };
  const abi = made.abi ?? { parameters: [], return_type: { abi_type: returned, visibility: "public" } };
  const version = String(made.bb);
  const ofProof = version.includes("-rc") ? "proof refused" : "verified";
  return {
    name,
    expected: version.startsWith(`${BB_FORMAT}.`) ? ofProof : "key refused",
    definition: { system: "noir", bb: BB_FORMAT, target: made.verifier_target, verifying_key: made.vk, abi },
    input: made.input,
    output: { proof: { proof: made.proof }, public_inputs: publicInputs },
  };
}

export function vectorsIn(root: string): {
  readonly vectors: readonly Vector[];
  readonly unused: readonly string[];
} {
  const files = globSync("**/*.{json,vkey,proof,bin}", { cwd: root }).sort();
  const unused = new Set(files);
  const beside = (file: string, part: RegExp): unknown => {
    // A directory can contain several vectors, such as `a.vk.bin` and `b.vk.bin`.
    const [stem = ""] = /^.*[._-](?=vk\.(?:bin|json)$)/.exec(basename(file)) ?? [];
    const found = files.find(
      (other) =>
        dirname(other) === dirname(file) && basename(other).startsWith(stem) && part.test(basename(other)),
    );
    unused.delete(found ?? "");
    return found && read(join(root, found));
  };
  function vectorsOf(file: string): Vector[] {
    const content = read(join(root, file));
    if (basename(file) === "refused.json" && Array.isArray(content)) {
      return content.map(({ why, fixture, change }) => {
        const original = read(join(root, dirname(file), basename(fixture), "fixture.json")) as Fields;
        return program(`${file}: ${why}`, { ...original, ...change }, "proof refused");
      });
    }
    const withNeighbours = (key: Fields | string): Vector[] => {
      const [proof, publicInputs] = [beside(file, /proof/), beside(file, /public|\.inputs\./)];
      return [circuit(file, key, proof === undefined ? undefined : { proof, public_inputs: publicInputs })];
    };
    if (typeof content === "string" && file.endsWith("vk.bin")) return withNeighbours(content);
    if (!isObject(content)) return [];
    if (content.system === "noir") return [noirProgram(file, content)];
    if (isObject(content.vk)) return [circuit(file, content.vk, content)];
    if (["nPublic", "G1", "Kzg"].some((field) => field in content)) return withNeighbours(content);
    const made = isObject(content.receipt) ? content.receipt : content;
    if (!["image_id", "program_vkey", "vkey"].some((field) => field in made)) return [];
    return [program(file, made, "verified")];
  }
  const vectors = files.flatMap((file) => {
    const found = vectorsOf(file);
    if (found.length > 0) unused.delete(file);
    return found;
  });
  return { vectors, unused: [...unused] };
}
