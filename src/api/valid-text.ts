/**
 * Replaces NUL and lone surrogates with U+FFFD. JSON allows both, but PostgreSQL rejects NUL, and Python,
 * Rust and Go can't round-trip lone surrogates. Use this only for display text: records, inputs and results
 * must be preserved exactly.
 */
export function validText(text: string): string {
  return text.toWellFormed().replaceAll("\0", "\ufffd");
}
