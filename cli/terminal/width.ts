/** Measures and truncates text in terminal columns. */

import widthOf from "string-width";

export { widthOf };

const graphemes = new Intl.Segmenter();

/** Returns the terminal's width, or undefined if standard output isn't a terminal. */
export function terminalWidth(): number | undefined {
  const { isTTY, columns } = process.stdout;
  // A pseudo-terminal may report a width of 0.
  return isTTY ? columns || 80 : undefined;
}

export function padTo(text: string, width: number): string {
  return text + " ".repeat(Math.max(0, width - widthOf(text)));
}

export function truncateTo(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  let [kept, used] = ["", 0];
  for (const { segment } of graphemes.segment(text)) {
    used += widthOf(segment);
    if (used >= width) break;
    kept += segment;
  }
  return `${kept}…`;
}
