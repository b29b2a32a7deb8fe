const NOT_ASCII = /[\u0080-\uffff]/;
const encoder = new TextEncoder();

/** Bytes of a text in UTF-8. Most texts are ASCII, and need no copy to be counted. */
export function utf8Length(text: string): number {
  return NOT_ASCII.test(text) ? encoder.encode(text).byteLength : text.length;
}
