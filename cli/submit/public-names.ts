/**
 * Determines which inputs of a sealed task are sent unencrypted. The names must come from this machine,
 * because a malicious cluster could otherwise claim that every input is public. The cluster's description of
 * the circuit can make us reject a submission, but can never make us reveal more inputs.
 */
import { existsSync } from "node:fs";
import { Problem } from "../../process/problem.ts";
import type { RegisteredCircuit } from "../../src/api/circuits.ts";
import { rootOf } from "../../src/proofs/inputs/signal-input.ts";
import { RETURN } from "../../src/proofs/systems/noir/abi.ts";
import { didYouMean } from "../terminal/did-you-mean.ts";
import { inputsAmong, splitNames } from "./name-lists.ts";

const withoutIndexes = (name: string): string => `${name}.`.replaceAll(/\[\d+\]/g, "");

/**
 * Replaces each struct's name with those of its public fields. Trusting the cluster here is safe, because it
 * can only cause more to be encrypted.
 */
export function narrowToPublicFields(
  names: readonly string[],
  circuit: RegisteredCircuit,
): readonly string[] {
  const inputs = inputsAmong(circuit.signals ?? []);
  return names.flatMap((name) => {
    const below = inputs.filter((input) => withoutIndexes(input).startsWith(withoutIndexes(name)));
    return below.length > 0 ? below : [name];
  });
}

/**
 * Returns the names of the public inputs, after checking them against the registered circuit.
 * @param flag The value of `--public`: a list of names, or `@file`.
 */
export async function publicNames(
  name: string,
  circuit: RegisteredCircuit,
  flag: string | undefined,
): Promise<readonly string[]> {
  const needed = new Set(inputsAmong(circuit.signals ?? []).map(rootOf));
  if (flag === undefined && needed.size === 0) return [];
  // A circuit's name often has a version that its source lacks, as in `spend-v1`.
  const stems = [name, name.replace(/[._-]v\d[\d.]*$/, "")];
  const usual = stems.flatMap((stem) => [`${stem}.circom`, `circuits/${stem}.circom`, `target/${stem}.json`]);
  const file = flag === undefined ? usual.find(existsSync) : /^@(.+)/s.exec(flag)?.[1];
  const names =
    file === undefined
      ? splitNames(flag ?? "")
      : await (await import("./public-names-file.ts")).namesIn(file);
  const roots = new Set(names.map(rootOf));
  const source = file ?? "--public";
  const secret = [...roots].find((one) => !needed.has(one) && !(one === RETURN && circuit.system === "noir"));
  if (secret !== undefined)
    throw new Problem(
      `${source} lists ${secret}, which isn't a public input of ${name}. Nothing was sent.${didYouMean(secret, [...needed])}`,
    );
  if (names.length > 0 && [...needed].every((one) => roots.has(one))) return names;
  if (needed.size === 0) return [];
  throw new Problem(
    `${name} has public inputs that ${file ?? "the command"} doesn't list, so nothing was sent. ` +
      "List them with --public a,b, or use --public @FILE with the circuit's .circom file, compiled Noir program or definition.",
  );
}
