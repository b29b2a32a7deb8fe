/** Converts a task's input for a proving function that was passed to `troika/pool`. */
import {
  exceedsDouble,
  losesDigits,
  replaceExactNumbers,
  withExactNumbers,
} from "../../src/util/exact-numbers.ts";
import type { ProofJob } from "../contract/proof-job.ts";

/**
 * Returns the input for the user's proving function. Large integers are `BigInt`s, and any other number that a
 * double can't hold is an `ExactNumber`.
 */
export function functionInput({ input, input_json }: ProofJob): unknown {
  if (input_json === undefined) return input;
  const exact = withExactNumbers({ value: input, text: input_json }, losesDigits);
  return replaceExactNumbers(exact, (number) => {
    if (!exceedsDouble(number.text)) return Number(number.text);
    return /^-?\d+$/.test(number.text) ? BigInt(number.text) : number;
  });
}
