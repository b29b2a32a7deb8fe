const GAP = " … ";

/** Cuts a text to `length` characters. The middle goes, because the beginning says what failed and a program's last lines say why. */
export function shortened(text: string, length: number): string {
  if (text.length <= length) return text;
  const head = Math.floor(length / 5);
  const tail = length - head - GAP.length;
  // A cut can split a surrogate pair.
  return (
    text.slice(0, head).replace(/[\ud800-\udbff]$/, "") +
    GAP +
    text.slice(-tail).replace(/^[\udc00-\udfff]/, "")
  );
}
