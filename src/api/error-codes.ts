/**
 * Derives the `error_code` of a task or attempt. The state machine stores only the text `CODE: MESSAGE`, so we
 * extract the code when that is read, which also gives one to tasks from older releases.
 */
import * as z from "zod";
import { GIVEN_UP } from "../state-machine/queries/prover-messages.ts";
import { IDENTIFIER } from "./fields.ts";

export const errorCode = z
  .string()
  .optional()
  .describe("The [stable code](reference/tasks.md#error-codes) of `error`, such as `invalid-input`.");

export function errorCodeOf(error: string | undefined): string | undefined {
  if (error === undefined) return undefined;
  if (error.startsWith(GIVEN_UP)) return "given-up";
  // A worker's code can contain colons, but no spaces.
  const end = error.indexOf(": ");
  const code = error.slice(0, Math.max(end, 0));
  return IDENTIFIER.test(code) ? code : undefined;
}
