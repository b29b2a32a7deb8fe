/**
 * Parses and writes JSON without changing its numbers, even those that a double cannot represent. `JSON.parse` with a reviver
 * can do this too, but takes half a second for 1 MB of numbers. So numbers that could change are parsed as strings with a
 * random prefix, and the prefix and the quotes are removed when the JSON is written.
 */
import { newNonce } from "../../protocol/rpc.ts";

/** Finds numbers that could change: with more than 15 digits, or like 1.50, 1e3 and -0, which print as 1.5, 1000 and 0. */
const CANDIDATE = /\d[.eE]|\d{16}|-0/;
/** Also matches strings, so that numbers inside of them are not replaced. */
const STRING_OR_CANDIDATE = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+[.eE][\d.eE+-]*|-?\d{16,}|-0/g;

/** Maximum depth of objects and lists. Many parsers fail at a few thousand levels. */
export const NESTING_MAX = 1_000;

interface ExactJson {
  readonly value: unknown;
  /** A part of the value as JSON text; undefined if it is nested more deeply than {@link NESTING_MAX}. */
  text(part: unknown, write?: (part: unknown) => string): string | undefined;
}

export function exactJson(body: { readonly value: unknown; readonly text: string }): ExactJson {
  const source = body.text;
  if (!CANDIDATE.test(source)) return { value: body.value, text: written };
  // Random, so that no string of the client can begin with it.
  const mark = newNonce();
  const markedSource = source.replace(STRING_OR_CANDIDATE, (token) =>
    token.startsWith('"') ? token : `"${mark}${token}"`,
  );
  const marked = new RegExp(`"${mark}([^"]*)"`, "g");
  return {
    value: JSON.parse(markedSource),
    text: (part, write) => written(part, write)?.replace(marked, "$1"),
  };
}

function written(part: unknown, write: (part: unknown) => string = JSON.stringify): string | undefined {
  return isDeeperThan(NESTING_MAX, part) ? undefined : write(part);
}

function isDeeperThan(levels: number, value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levels === 0 || Object.values(value).some((part) => isDeeperThan(levels - 1, part));
}
