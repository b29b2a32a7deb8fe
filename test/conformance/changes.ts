/** Generates tampered copies of a proof and its public inputs, each with a single word changed. */

const WORD_DIGITS = 64;

/**
 * Returns one variant of `value` per word, with that word changed. A decimal number is one word. Hex strings
 * are split into 32-byte words from the end, so a leading selector counts as an extra word.
 */
export function withOneWordChanged(value: unknown): unknown[] {
  if (typeof value === "number") return [value + 1];
  if (typeof value === "string") {
    if (/^\d+$/.test(value)) return [String(BigInt(value) ^ 1n)];
    if (!/^0x[0-9a-f]+$/i.test(value)) return [];
    return Array.from({ length: Math.ceil((value.length - 2) / WORD_DIGITS) }, (_, word) => {
      const at = value.length - 1 - word * WORD_DIGITS;
      return (
        value.slice(0, at) + (Number.parseInt(value.charAt(at), 16) ^ 1).toString(16) + value.slice(at + 1)
      );
    });
  }
  if (Array.isArray(value))
    return value.flatMap((part, i) => withOneWordChanged(part).map((changed) => value.with(i, changed)));
  return Object.entries(value ?? {}).flatMap(([name, part]) =>
    withOneWordChanged(part).map((changed) => ({ ...(value as object), [name]: changed })),
  );
}
