/**
 * Reads what the page needs to know from the circuit's local build. None of it may come from the cluster,
 * which could otherwise declare a private input public, or supply a key that accepts forged proofs.
 */
import { createReadStream, existsSync, openAsBlob } from "node:fs";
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

/** Reads the number of outputs and public inputs from the header section of an `.r1cs` file. */
async function countPublicSignals(r1cs: string): Promise<number> {
  const file = await openAsBlob(r1cs);
  const read = async (at: number) => Buffer.from(await file.slice(at, at + 128).arrayBuffer());
  // Each section starts with its type and length. The header has the type 1.
  let at = 12;
  let section = await read(at);
  while (section.readUInt32LE(0) !== 1) {
    at += 12 + Number(section.readBigUInt64LE(4));
    section = await read(at);
  }
  // Skip the field's order and the number of wires.
  const counts = 20 + section.readUInt32LE(12);
  return section.readUInt32LE(counts) + section.readUInt32LE(counts + 4);
}

/**
 * Compares the key's public signals with the `.r1cs` file next to `sym`. The key determines how
 * many signals the page treats as public, so an outdated one can make it send a private input unencrypted.
 */
export async function checkKey(
  sym: string,
  { nPublic }: Circuit["verifyingKey"],
): Promise<readonly string[]> {
  const r1cs = `${sym.replace(/\.sym$/, "")}.r1cs`;
  if (!existsSync(r1cs)) return [];
  const expected = await countPublicSignals(r1cs).catch(() => undefined);
  if (expected === undefined)
    return [`The key couldn't be compared with ${r1cs}, because that file is unreadable.`];
  if (expected === nPublic) return [];
  const risk = nPublic > expected ? " The page and its proofs may reveal a private input." : "";
  return [
    `The key has ${nPublic} public signals, but ${r1cs} has ${expected}.${risk} Generate the key again from the current build.`,
  ];
}
