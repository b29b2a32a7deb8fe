/**
 * Parses TOML input files, such as Noir's Prover.toml, into JSON values. Numbers are never rounded, and
 * errors never reveal a value.
 */
import { parse, TomlError } from "smol-toml";
import { decodeText } from "../src/api/json-file.ts";

function jsonOf(value: unknown, path: string): unknown {
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  if (typeof value === "number" || value instanceof Date)
    throw new SyntaxError(`${path} is a fraction or a date, but must be an integer or a quoted string`);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item, i) => jsonOf(item, `${path}[${i}]`));
  return Object.fromEntries(
    Object.entries(value).map(([name, part]) => [name, jsonOf(part, path ? `${path}.${name}` : name)]),
  );
}

/**
 * Parses a TOML document. Integers beyond 2^53 become decimal strings.
 *
 * @throws {SyntaxError} If the document is invalid, or contains a float or a date.
 */
export function parseToml(source: Uint8Array | string): Record<string, unknown> {
  try {
    const text = typeof source === "string" ? source : decodeText(source);
    return jsonOf(parse(text, { integersAsBigInt: true }), "") as Record<string, unknown>;
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    // Avoid leaking private inputs. The library's message quotes the surrounding lines, and its reason for an
    // invalid date can include digits from the value.
    const [, reason = "invalid value"] = /^Invalid TOML document: ([^\d\n]+)\n/.exec(error.message) ?? [];
    throw new SyntaxError(`line ${error.line}, column ${error.column}: ${reason}`);
  }
}
