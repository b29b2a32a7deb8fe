// Arguments for the Solidity verifiers of snarkjs. The text equals that of `zkey export soliditycalldata`, spaces included.

import { fieldToHex } from "../../field.ts";

export const word = (decimal: unknown): string => fieldToHex(BigInt(String(decimal)));
export const quotedWord = (decimal: unknown): string => `"${word(decimal)}"`;

/** x and y of a point in a verified proof. */
export const affine = (point: unknown): unknown[] => (point as readonly unknown[]).slice(0, 2);

/** Only the first comma has a space after it. */
export const proofWords = (words: readonly string[]): string => `[${words.join(",").replace(",", ", ")}]`;
