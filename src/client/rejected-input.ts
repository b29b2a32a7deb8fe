/** Recognizes the errors that a task's own content has caused, and gives them the kind `input`. */
import type { OptionName } from "../api/task-options.ts";
import { hasCode } from "./errors.ts";

/** Whether each field of a task is its content. The type makes a new option decide, without bundling their table. */
const IS_CONTENT: Readonly<Record<string, boolean>> = {
  input: true,
  expect: true,
  files: false,
  after: false,
  sealed: false,
  name: false,
  priority: false,
  max_attempts: false,
  max_runtime_ms: false,
  tags: false,
  requires: false,
  delay_ms: false,
  deadline: false,
} satisfies Record<OptionName, boolean>;

/**
 * Rethrows an error from sealing or submitting a task. If an option is invalid too, the input isn't blamed,
 * because the program would then reject every input.
 *
 * @param isFlat Whether a built-in circuit's fields are next to the options, instead of inside `input`.
 */
export function rethrowRejection(error: unknown, isFlat = false): never {
  const isContent = ({ pointer }: { readonly pointer: string }) =>
    IS_CONTENT[pointer.replace(/^(\/items\/\d+)?\/|\/.*/g, "")] ?? isFlat;
  const isInvalid = hasCode(error, "invalid-request") && error.errors[0] && error.errors.every(isContent);
  throw isInvalid || hasCode(error, "too-large") ? Object.assign(Object(error), { kind: "input" }) : error;
}
