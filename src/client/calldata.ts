/** Parses the response of `proof?file=calldata`, which uses snarkjs's format and isn't valid JSON. */

/**
 * An argument for a verifier contract. A `uint256` is a bigint, while `bytes` and `bytes32` are hex strings.
 */
export type ContractArgument = bigint | `0x${string}` | readonly ContractArgument[];

const WORD = "0x[0-9a-f]{64}";
const LIST = `\\[(?:${WORD}(?:,${WORD})*)?\\]`;
/** Three points. The second is a pair of lists on BN254, and one list on BLS12-381. */
const GROTH16 = `${LIST},(?:\\[${LIST},${LIST}\\]|${LIST}),${LIST}`;
/** A PLONK or FFLONK proof has at least 24 words, so the start of a truncated Groth16 proof doesn't match. */
const FLAT = `\\[${WORD}(?:,${WORD}){23,}\\]`;
/**
 * Captures the proof and the public signals. The proof is three Groth16 points, a flat list, or a byte
 * string. For PLONK on BN254, there is no comma between the two parts.
 */
const CALLDATA = new RegExp(`^(${GROTH16}|${FLAT}|0x(?:[0-9a-f]{64})+),?(${LIST})$`);
/** The length of an FFLONK proof on BLS12-381, which no other proof has. */
const WIDE_FFLONK_WORDS = 32;

function parse(list: string, asBytes: boolean): ContractArgument[] {
  const json = `[${list.replace(/0x\w+/g, '"$&"')}]`;
  return JSON.parse(json, (_, value) => (typeof value === "string" && !asBytes ? BigInt(value) : value));
}

/** Parses calldata into a verifier contract's arguments. Returns undefined if the text isn't calldata. */
export function parseCalldata(text: string): readonly ContractArgument[] | undefined {
  const [, proof, signals] = CALLDATA.exec(text.replace(/["\s]/g, "")) ?? [];
  if (proof === undefined || signals === undefined) return undefined;
  // A list of quoted values holds numbers, and any other proof is bytes, which stay hex strings. FFLONK's
  // contracts take `bytes32` values, but snarkjs quotes them on BLS12-381.
  const isBytes = !text.startsWith('["') || proof.split(",").length === WIDE_FFLONK_WORDS;
  // Only Noir's proof is an unquoted byte string, and its contract also takes the signals as bytes.
  return [...parse(proof, isBytes), ...parse(signals, text.startsWith("0x"))];
}
