/** Doesn't match a CR at the end of the text, which may be the first half of a CRLF. */
const LINE_BREAK = /\r\n|\n|\r(?!$)/;

export interface LineOptions {
  /** Bounds the memory that a single line can use. */
  readonly limit?: { readonly characters: number; readonly error: () => Error };
  /** Drops a last line that has no line break, for streams in which it can only be a truncated one. */
  readonly isTerminated?: boolean;
}

/**
 * Splits a stream of text into lines, without their line breaks. We avoid `readline`, which has no limit and
 * also splits at U+2028, a character that JSON allows in strings.
 */
export async function* splitLines(
  texts: AsyncIterable<string>,
  { limit, isTerminated }: LineOptions = {},
): AsyncGenerator<string, void> {
  let rest = "";
  for await (const text of texts) {
    const lines = (rest + text).split(LINE_BREAK);
    rest = lines.pop() ?? "";
    yield* lines;
    if (limit && rest.length > limit.characters) throw limit.error();
  }
  if (rest !== "" && !isTerminated) yield rest.replace(/\r$/, "");
}
