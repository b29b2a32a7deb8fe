/**
 * Reads what the page needs to know from the circuit's local build. None of it may come from the cluster,
 * which could otherwise declare a private input public, or supply a key that accepts forged proofs.
 */
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";
import { zKey } from "snarkjs";

export interface Circuit {
  readonly name: string;
  /** The pools' public key. */
  readonly recipient: string;
  /** The name of each public signal, in the proof's order, such as `root` or `path[2]`. */
  readonly signals: readonly string[];
  readonly verifyingKey: {
    readonly protocol: "groth16" | "plonk" | "fflonk";
    readonly curve: "bn128" | "bls12381";
    readonly nPublic: number;
  };
}

export async function readBuild(
  zkey: string,
  sym: string,
): Promise<Pick<Circuit, "signals" | "verifyingKey">> {
  const verifyingKey = (await zKey.exportVerificationKey(zkey)) as Circuit["verifyingKey"];
  // A .sym file starts with the public signals. Each line is `label,position,component,main.name`.
  const signals: string[] = [];
  const input = createReadStream(sym);
  for await (const line of createInterface({ input })) {
    const [, position, name] = /^\d+,(\d+),\d+,main\.(.+)$/.exec(line) ?? [];
    if (signals.length === verifyingKey.nPublic || !name || Number(position) !== signals.length + 1) break;
    signals.push(name);
  }
  input.destroy();
  if (signals.length < verifyingKey.nPublic) throw new Error(`${sym} doesn't match ${zkey}.`);
  return { signals, verifyingKey };
}
