const NOT_ASCII = /[\u0080-\uffff]/;
const encoder = new TextEncoder();

/**
 * Returns a string's length in UTF-8 bytes. Most strings are ASCII, which we can measure without encoding a
 * copy.
 */
export function utf8Length(text: string): number {
  return NOT_ASCII.test(text) ? encoder.encode(text).byteLength : text.length;
}
