/** Finds proofs and keys in a folder by the shape of its files, as their projects publish them. */
import { globSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { type Fields, isObject } from "../../src/proofs/systems/circom/protocol.ts";
import { systemNamed } from "../../src/proofs/systems/index.ts";
import { risc0Versions } from "../../src/proofs/systems/risc0/system.ts";
import { sp1Versions } from "../../src/proofs/systems/sp1/system.ts";
import type { ProverOutput } from "../../src/proofs/systems/system.ts";

export type Outcome = "verified" | "registered" | "proof refused" | "key refused";

export interface Vector {
  readonly name: string;
  readonly expected: Outcome;
  readonly definition: Fields;
  readonly output?: ProverOutput | undefined;
}

function read(path: string): unknown {
  try {
    return JSON.parse(readFileSync(path, "utf8").trim());
  } catch (cause) {
    throw new Error(`${path} is not a JSON file`, { cause });
  }
}

/** The name of a vector says if it must be refused. */
function circuit(name: string, key: Fields, made?: Fields): Vector {
  const system = String(key.protocol ?? "groth16");
  const count = Number(key.nPublic ?? (key.G1 as { readonly K: readonly unknown[] }).K.length - 1);
  const ofProof = /older-transcript|invalid/.test(name) ? "proof refused" : "verified";
  return {
    name,
    expected: name.includes("forgeable") ? "key refused" : made === undefined ? "registered" : ofProof,
    definition: { system, verifying_key: key, signals: count === 0 ? [] : [{ name: "signals", count }] },
    output: made && systemNamed(system)?.output.parse(made),
  };
}

function program(name: string, made: Fields, expected: Outcome): Vector {
  const { image_id, program_vkey = made.vkey } = made;
  const [definition, known] =
    image_id === undefined
      ? [{ system: "sp1", program_vkey }, sp1Versions]
      : [{ system: "risc0", image_id }, risc0Versions];
  // Only a version with a caution must be named.
  const own = known.find(({ selector }) => String(made.seal ?? made.proof).startsWith(`0x${selector}`));
  const versions = own?.caution === undefined ? undefined : [own.version];
  return {
    name,
    expected,
    definition: { ...definition, versions },
    output: systemNamed(definition.system)?.output.parse(made),
  };
}

export function vectorsIn(root: string): {
  readonly vectors: readonly Vector[];
  readonly unused: readonly string[];
} {
  const files = globSync("**/*.{json,vkey,proof}", { cwd: root }).sort();
  const unused = new Set(files);
  const beside = (file: string, part: string): unknown => {
    const found = files.find((other) => dirname(other) === dirname(file) && basename(other).includes(part));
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
    if (!isObject(content)) return [];
    if (isObject(content.vk)) return [circuit(file, content.vk, content)];
    if ("nPublic" in content || "G1" in content) {
      const [proof, public_inputs] = [beside(file, "proof"), beside(file, "public")];
      return [circuit(file, content, proof === undefined ? undefined : { proof, public_inputs })];
    }
    const made = isObject(content.receipt) ? content.receipt : content;
    if (!["image_id", "program_vkey", "vkey"].some((field) => field in made)) return [];
    return [program(file, made, made.wrap === "plonk" ? "proof refused" : "verified")];
  }
  const vectors = files.flatMap((file) => {
    const found = vectorsOf(file);
    if (found.length > 0) unused.delete(file);
    return found;
  });
  return { vectors, unused: [...unused] };
}
