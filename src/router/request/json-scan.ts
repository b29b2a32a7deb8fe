/**
 * Measures UTF-8 JSON without parsing it. Parsed JSON can take many times the size of its text, so this tells us
 * how much memory to set aside first. For invalid JSON, the result covers at least what a parser would read.
 */
import {
  BACKSLASH,
  CLOSE_LIST,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
} from "./json-bytes.ts";

/** The weight of an object, a list or a field, and that of any further element, on top of their text. */
const STRUCTURE_WEIGHT = 32;
const ELEMENT_WEIGHT = 8;
const FIRST_NON_ASCII = 0x80;
const LETTER_U = "u".charCodeAt(0);

export interface Extent {
  /** The position of the comma or closing bracket that follows the value, or else the end of the text. */
  readonly end: number;
  /** How many values and field names it contains. */
  readonly values: number;
  /** How many levels of objects and lists it has. */
  readonly depth: number;
  /** Whether all of its brackets are closed. */
  readonly isClosed: boolean;
  /** The size of a plain text that would take about as much memory to process. */
  readonly weight: number;
}

/** Measures the value that begins at `start`, or the member of an object. */
export function scan(bytes: Uint8Array, start = 0): Extent {
  let at = start;
  let level = 0;
  let depth = 0;
  let structures = 0;
  let empty = 0;
  let commas = 0;
  let allBits = 0;
  for (; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) {
      for (at++; at < bytes.length; at++) {
        const inside = bytes[at] ?? QUOTE;
        if (inside === QUOTE) break;
        allBits |= inside === BACKSLASH && bytes[++at] === LETTER_U ? FIRST_NON_ASCII : inside;
      }
    } else if (byte === COMMA) {
      if (level === 0) break;
      commas++;
    } else if (byte === COLON) structures++;
    else if (byte === OPEN_LIST || byte === OPEN_OBJECT) {
      structures++;
      if (++level > depth) depth = level;
    } else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) {
      if (level === 0) break;
      level--;
      if (bytes[at - 1] === OPEN_LIST || bytes[at - 1] === OPEN_OBJECT) empty++;
    }
  }
  const end = Math.min(at, bytes.length);
  // A single character beyond Latin-1 makes V8 store a whole string with two bytes per character.
  const text = (end - start) * (allBits >= FIRST_NON_ASCII ? 2 : 1);
  const weight = text + STRUCTURE_WEIGHT * structures + ELEMENT_WEIGHT * commas;
  return { end, values: structures - empty + commas, depth, isClosed: level === 0, weight };
}
