/**
 * Converts a task's input for a proving function that was passed to `troika/pool`. Large integers become
 * `BigInt` if `exact_numbers` is set.
 */
import { losesDigits, replaceExactNumbers, withExactNumbers } from "../../src/util/exact-numbers.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import type { PoolLog } from "../log.ts";

/**
 * Returns the input for the user's proving function. Logs a warning if one of its numbers had to be rounded
 * to a JavaScript number.
 */
export function functionInput(
  { task_id, input, input_json }: ProofJob,
  exactNumbers: boolean,
  log: PoolLog,
): unknown {
  if (input_json === undefined) return input;
  let isRounded = false;
  const exact = withExactNumbers({ value: input, text: input_json }, losesDigits);
  const result = replaceExactNumbers(exact, ({ text }) => {
    if (/^-0(?:\.0+)?$/.test(text)) return -0;
    if (exactNumbers && /^-?\d+$/.test(text)) return BigInt(text);
    isRounded = true;
    return Number(text);
  });
  if (isRounded) {
    const remedy = exactNumbers ? "read request.input_json" : "set exact_numbers: true";
    log("a number in the input has lost precision", { task_id, remedy }, "warn");
  }
  return result;
}
