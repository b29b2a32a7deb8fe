/** Measures and truncates text in terminal columns. */

import { createRequire } from "node:module";

/** Printable ASCII, and the ellipsis of a short ID. */
const NARROW = /^[ -~…]*$/;

let library: typeof import("string-width") | undefined;

export function widthOf(text: string): number {
  if (NARROW.test(text)) return text.length;
  // Load the library late, because compiling its Unicode patterns takes a sixth of a short command's time.
  library ??= createRequire(import.meta.url)("string-width") as NonNullable<typeof library>;
  return library.default(text);
}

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
  for (const { segment } of new Intl.Segmenter().segment(text)) {
    used += widthOf(segment);
    if (used >= width) break;
    kept += segment;
  }
  return `${kept}…`;
}
