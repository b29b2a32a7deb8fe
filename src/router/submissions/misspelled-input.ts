/**
 * Adds a "did you mean" hint when a built-in circuit's input is missing and an unknown field looks like a
 * misspelling of it.
 */
import type { FieldError } from "../../api/problem.ts";
import { TASK_OPTIONS } from "../../api/task-options.ts";
import { closestMatch, lettersOf } from "../../util/closest-match.ts";
import { isObject } from "../../util/objects.ts";

/**
 * How many leading letters two names must share for a hint, as in `leafs` and `leaves`. A loose match is
 * fine, because the request fails anyway.
 */
const PREFIX_LENGTH = 3;
const FIELDS_CHECKED_MAX = 100;

/**
 * If `error` reports a missing field and `input` contains a likely misspelling of it, adds a hint to the
 * error.
 */
export function withMisspelling(error: FieldError, input: unknown, fields: readonly string[]): FieldError {
  const missing = fields.find((name) => [`/${name}`, `/input/${name}`].includes(error.pointer));
  if (missing === undefined || !isObject(input) || Object.hasOwn(input, missing)) return error;
  const unknown = Object.keys(input)
    .slice(0, FIELDS_CHECKED_MAX)
    .filter((name) => /^[\w-]{1,64}$/.test(name) && !fields.includes(name) && !(name in TASK_OPTIONS));
  const prefix = lettersOf(missing).slice(0, PREFIX_LENGTH);
  const typo = unknown.find((name) => {
    const meant = closestMatch(name, fields);
    return meant === undefined ? lettersOf(name).startsWith(prefix) : meant === missing;
  });
  if (typo === undefined) return error;
  return { ...error, detail: `${missing} is missing; did you mean "${missing}" instead of "${typo}"?` };
}
