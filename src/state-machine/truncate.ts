const GAP = " … ";

/**
 * Truncates text to `length` characters by removing the middle. The start of an error usually says what
 * failed, and a program's last lines say why.
 */
export function truncateMiddle(text: string, length: number): string {
  if (text.length <= length) return text;
  const head = Math.floor(length / 5);
  const tail = length - head - GAP.length;
  // Drop any half of a surrogate pair that the truncation leaves behind.
  return (
    text.slice(0, head).replace(/[\ud800-\udbff]$/, "") +
    GAP +
    text.slice(-tail).replace(/^[\udc00-\udfff]/, "")
  );
}
