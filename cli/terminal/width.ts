/** Measures and truncates text in terminal columns. */

const graphemes = new Intl.Segmenter();
/** Matches emoji and East Asian characters, which take up two columns. */
const WIDE = /[\p{Emoji_Presentation}\p{sc=Han}\p{sc=Hangul}\u3000-\u30ff\uff01-\uff60]|\p{Emoji}\ufe0f/u;

/** Returns the terminal's width, or undefined if standard output isn't a terminal. */
export function terminalWidth(): number | undefined {
  const { isTTY, columns } = process.stdout;
  // A pseudo-terminal may report a width of 0.
  return isTTY ? columns || 80 : undefined;
}

export function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  let width = 0;
  for (const { segment } of graphemes.segment(text)) width += WIDE.test(segment) ? 2 : 1;
  return width;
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
