/** TOML files with inputs, such as Noir's Prover.toml, as JSON values. No number is rounded, and no error shows a value. */
import { parse, TomlError } from "smol-toml";
import { decodeText } from "../src/api/json-file.ts";

function jsonOf(value: unknown, place: string): unknown {
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  if (typeof value === "number" || value instanceof Date)
    throw new SyntaxError(`${place} is a fraction or a date, but must be an integer or a quoted string`);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item, i) => jsonOf(item, `${place}[${i}]`));
  return Object.fromEntries(
    Object.entries(value).map(([name, part]) => [name, jsonOf(part, place ? `${place}.${name}` : name)]),
  );
}

/** Integers above 2^53 become decimal strings. @throws {SyntaxError} */
export function parseToml(source: Uint8Array | string): Record<string, unknown> {
  try {
    const text = typeof source === "string" ? source : decodeText(source);
    return jsonOf(parse(text, { integersAsBigInt: true }), "") as Record<string, unknown>;
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    // The library's message goes on with the lines around the error, and its reason for a wrong date can have digits of it.
    const [, reason = "invalid value"] = /^Invalid TOML document: ([^\d\n]+)\n/.exec(error.message) ?? [];
    throw new SyntaxError(`line ${error.line}, column ${error.column}: ${reason}`);
  }
}
