/**
 * Replaces NUL and lone surrogates with U+FFFD. JSON can carry both, but PostgreSQL refuses the first, and Python, Rust and Go cannot
 * keep the second. Use it only on text for people: records, inputs and results stay exact.
 */
export function validText(text: string): string {
  return text.toWellFormed().replaceAll("\0", "\ufffd");
}
