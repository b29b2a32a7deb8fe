/** Restores the spelling of the numbers in events and operations, so that views can show them. */
import { changesSpelling, withExactNumbers } from "../util/exact-numbers.ts";
import type { OperationView } from "./operations.ts";

/**
 * Returns a value that `writeExactJson` serializes with each number as it was written.
 * @param text The JSON that `value` was parsed from.
 */
export function asWritten<Value>(value: Value, text: string | undefined): Value {
  if (text === undefined) return value;
  // Parse the text again, because the client has already replaced the large numbers in `value`.
  return withExactNumbers({ value: JSON.parse(text), text }, changesSpelling) as Value;
}

/** Like {@link asWritten}, for an operation from the client. The result has only the API's fields. */
export function operationAsWritten({
  payload_json,
  ...operation
}: OperationView & { readonly payload_json?: string }): OperationView {
  if (payload_json === undefined) return operation;
  return { ...operation, payload: asWritten(operation.payload, payload_json) };
}
