/**
 * JSON strings that carry the type of their contents. They let us pass encoded messages around without losing
 * type checking or encoding them twice.
 */

declare const VALUE: unique symbol;

/** A JSON-encoded `Value`. */
export type JsonText<Value> = string & { readonly [VALUE]: Value };

export function encode<Value>(value: Value): JsonText<Value> {
  return JSON.stringify(value) as JsonText<Value>;
}

export function decode<Value>(text: JsonText<Value>): Value {
  return JSON.parse(text);
}
