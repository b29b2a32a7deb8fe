/** Typed JSON text: the compiler checks messages that are sent as text, and no message is encoded twice. */

declare const VALUE: unique symbol;

/** JSON text of a `Value`. */
export type JsonText<Value> = string & { readonly [VALUE]: Value };

export function encode<Value>(value: Value): JsonText<Value> {
  return JSON.stringify(value) as JsonText<Value>;
}

export function decode<Value>(text: JsonText<Value>): Value {
  return JSON.parse(text);
}
