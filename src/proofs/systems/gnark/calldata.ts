// Formats calldata for gnark's Solidity verifiers: the output of `MarshalSolidity`, followed by the public
// inputs.

import { quotedWord, word } from "../circom/calldata.ts";

export function gnarkCalldata(numbers: readonly unknown[], signals: readonly unknown[]): string {
  return `"0x${numbers.map((number) => word(number).slice(2)).join("")}",[${signals.map(quotedWord)}]`;
}
