/** Works on UTF-8 JSON without parsing it. */

const byteOf = (character: string): number => character.charCodeAt(0);
export const QUOTE = byteOf('"');
export const BACKSLASH = byteOf("\\");
export const COMMA = byteOf(",");
export const COLON = byteOf(":");
export const OPEN_LIST = byteOf("[");
export const CLOSE_LIST = byteOf("]");
export const OPEN_OBJECT = byteOf("{");
export const CLOSE_OBJECT = byteOf("}");

const decoder = new TextDecoder();

/** Returns the position of the quote that closes the string at `start`. */
export function closingQuote(bytes: Uint8Array, start: number): number {
  for (let at = bytes.indexOf(QUOTE, start + 1); at >= 0; at = bytes.indexOf(QUOTE, at + 1)) {
    let backslashes = 0;
    while (bytes[at - 1 - backslashes] === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return bytes.length;
}

/** The ASCII keys that lead to a member of an object. `*` matches any key, and any element of a list. */
export type MemberPath = readonly string[];

/** Yields the start of the key and the end of the value, for each member at `path` whose value is a string. */
function* stringMembers(
  bytes: Uint8Array,
  path: MemberPath,
): Iterable<readonly [start: number, end: number]> {
  // `matched` counts the enclosing levels whose current key is on the path.
  let [depth, matched, start, end] = [0, 0, 0, 0];
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) {
      const close = closingQuote(bytes, at);
      if (matched === path.length && depth === matched) yield [start, close + 1];
      [start, end, at] = [at, close + 1, close];
    } else if (byte === COLON && matched === depth - 1 && matched < path.length) {
      const wanted = path[matched];
      const key = bytes.subarray(start + 1, end - 1);
      if (wanted === "*" || (wanted?.length === key.length && wanted === decoder.decode(key))) matched++;
    } else if (byte === OPEN_LIST || byte === OPEN_OBJECT) depth++;
    else if (byte === COMMA) matched = Math.min(matched, depth - 1);
    else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) matched = Math.min(matched, --depth);
    // The elements of a list have no key to match.
    if (byte === OPEN_OBJECT && matched === depth - 2 && path[matched] === "*") matched++;
  }
}

/**
 * Removes the string members at `path` from JSON, each with one comma. The result has the same bytes
 * that the sender's serializer would have written without them.
 */
export function withoutMembers(bytes: Uint8Array, path: MemberPath): Uint8Array {
  const kept = new Uint8Array(bytes.length);
  let [length, from] = [0, 0];
  const keepUntil = (end: number): void => {
    kept.set(bytes.subarray(from, end), length);
    length += Math.max(end - from, 0);
  };
  for (const [start, end] of stringMembers(bytes, path)) {
    let before = start;
    while (before > from && bytes[before] !== COMMA && bytes[before] !== OPEN_OBJECT) before--;
    let after = end;
    while (after < bytes.length && bytes[after] !== QUOTE && bytes[after] !== CLOSE_OBJECT) after++;
    const isFirst = bytes[before] === OPEN_OBJECT;
    keepUntil(isFirst ? start : before);
    from = isFirst ? after : end;
  }
  keepUntil(bytes.length);
  return kept.subarray(0, length);
}
