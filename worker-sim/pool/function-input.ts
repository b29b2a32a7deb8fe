/** Converts a task's input for a proving function that was passed to `troika/pool`. */
import { losesDigits, replaceExactNumbers, withExactNumbers } from "../../src/util/exact-numbers.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import type { PoolLog } from "../log.ts";

/**
 * Returns the input for the user's proving function, in which large integers are `BigInt`s. Logs a warning if
 * a fraction had to be rounded, because JavaScript has no type for it.
 */
export function functionInput({ task_id, input, input_json }: ProofJob, log: PoolLog): unknown {
  if (input_json === undefined) return input;
  let isRounded = false;
  const exact = withExactNumbers({ value: input, text: input_json }, losesDigits);
  const result = replaceExactNumbers(exact, ({ text }) => {
    if (/^-0(?:\.0+)?$/.test(text)) return -0;
    if (/^-?\d+$/.test(text)) return BigInt(text);
    isRounded = true;
    return Number(text);
  });
  if (isRounded) {
    const remedy = "read request.input_json";
    log("a number in the input has lost precision", { task_id, remedy }, "warn");
  }
  return result;
}
