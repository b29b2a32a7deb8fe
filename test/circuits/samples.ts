/**
 * A compiled circuit for each proof system and curve, with what snarkjs made from it. If `CIRCOM_VECTORS` names a
 * directory of files from circom 2.3, snarkjs 0.8 and rapidsnark, its circuit is included too.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CIRCUITS, circuitFiles, type Recorded, recorded, SCHEMES, type Scheme } from "./index.ts";

export interface Sample extends Scheme, Recorded {
  /** A valid circuit name, which is unique among the samples. */
  readonly name: string;
  readonly wasm: string;
  readonly zkey: string;
  /** The input of the recorded proof. */
  readonly input: Readonly<Record<string, unknown>>;
  /** The name of a public input, and its position among the public signals. */
  readonly public_input: readonly [string, number];
  readonly private_input: string;
  /** A change to the input that makes an assertion fail. */
  readonly violation: Readonly<Record<string, unknown>>;
  /** snarkjs's calldata for the recorded proof. */
  readonly calldata: string;
  /** A proof of the same statement as rapidsnark writes it, which for Groth16 is without a curve. */
  readonly native_proof: Readonly<Record<string, unknown>>;
}

function ownSample(scheme: Scheme): Sample {
  const { wasm, zkey, calldata } = circuitFiles("mul", scheme);
  const made = recorded("mul", scheme);
  const { curve: _, ...withoutCurve } = made.proof;
  return {
    ...scheme,
    ...made,
    name: `mul-${scheme.protocol}-${scheme.curve}`,
    wasm,
    zkey,
    input: CIRCUITS.mul.input,
    public_input: ["p", 1],
    private_input: "s",
    violation: { s: 13 },
    calldata: readFileSync(calldata, "utf8"),
    native_proof: withoutCurve,
  };
}

function vectorSample(directory: string, { protocol, curve }: Scheme): Sample {
  const path = (ending: string): string => join(directory, curve, `invoice.${ending}`);
  const json = (file: string) => JSON.parse(readFileSync(file, "utf8"));
  return {
    protocol,
    curve,
    verifying_key: json(path(`${protocol}.key.json`)),
    proof: json(path(`${protocol}.proof.json`)),
    public_inputs: json(path("public.json")),
    name: `invoice-${protocol}-${curve}`,
    wasm: path("wasm"),
    zkey: path(`${protocol}.zkey`),
    input: json(join(directory, "input.json")),
    public_input: ["id", 3],
    private_input: "salt",
    violation: { lines: [20, 13, 4, 5] },
    calldata: readFileSync(path(`${protocol}.calldata.txt`), "utf8"),
    native_proof: json(path(`${protocol}.rapidsnark.json`)),
  };
}

export const { CIRCOM_VECTORS } = process.env;
export const SAMPLES: readonly Sample[] = [
  ...SCHEMES.map(ownSample),
  ...(CIRCOM_VECTORS ? SCHEMES.map((scheme) => vectorSample(CIRCOM_VECTORS, scheme)) : []),
];
