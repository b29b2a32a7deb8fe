/**
 * The parts of a view such as `tasks ID`, which answers the reader's question, gives the details, and ends
 * with the commands to run next. Each function sanitizes its text. On a terminal, it also wraps it.
 */
import { roughDuration } from "../../src/api/quantities.ts";
import { printable } from "../../src/telemetry/printable.ts";
import { linesOf } from "./output.ts";
import { padTo, terminalWidth, widthOf } from "./width.ts";

/** Longer lines of prose are hard to read, however wide the terminal is. */
const PROSE_WIDTH_MAX = 100;
const INDENT = "  ";
/** Matches a word and the spaces before it. A command in backticks is one word, so that it can be copied. */
const WORD = / *(?:`[^`]*`|[^ ])+/g;
const NAMES_MAX = 3;

function proseWidth(): number {
  const width = terminalWidth();
  return width === undefined ? Infinity : Math.min(width, PROSE_WIDTH_MAX);
}

/**
 * Wraps text after `prefix`. All other lines are indented, so that a user's text can't pass for one of our
 * own lines.
 */
function hanging(prefix: string, text: string, indent: string = " ".repeat(widthOf(prefix))): string {
  const width = proseWidth();
  const lines: string[] = [];
  for (const given of linesOf(text)) {
    let line = lines.length === 0 ? prefix : indent;
    for (const [nth, word] of (given.match(WORD) ?? []).entries()) {
      if (nth === 0 || widthOf(line + word) <= width) line += word;
      else {
        lines.push(line);
        line = indent + word.trimStart();
      }
    }
    lines.push(line.trimEnd());
  }
  return lines.join("\n");
}

/** Renders a statement, with the paragraphs that explain it indented below. */
export function note(title: string, ...details: readonly (string | undefined)[]): string {
  const paragraphs = details.flatMap((detail) => (detail ? hanging(INDENT, detail) : []));
  return [hanging("", printable(title), INDENT), ...paragraphs].join("\n");
}

/** A label and its value, or its values on separate lines. A fact without a value is left out. */
export type Fact = readonly [label: string, value: string | undefined | false | readonly string[]];

export function facts(all: readonly Fact[]): string {
  const rows = all.flatMap(([label, values]) =>
    [values || []].flat().map((value, nth) => ({ label: nth === 0 ? printable(label) : "", value })),
  );
  const width = Math.max(0, ...rows.map(({ label }) => widthOf(label)));
  return rows.map(({ label, value }) => hanging(`${padTo(label, width)}  `, value)).join("\n");
}

/** A suggested command. Its purpose follows the word "To", as in "retry it". */
export type NextStep = readonly [purpose: string, command: string];

/** Commands are never wrapped, so that they can be copied. */
export function nextSteps(steps: readonly NextStep[]): string {
  const lines = steps.map(([purpose, command]) => {
    const line = printable(`To ${purpose}: ${command}`);
    return widthOf(line) <= proseWidth() ? line : `${note(`To ${purpose}:`)}\n${INDENT}${printable(command)}`;
  });
  return [...new Set(lines)].join("\n");
}

/** Lists the first few names, as in "a, b, c and 4 more". */
export function fewOf(names: readonly string[], max: number = NAMES_MAX): string {
  const more = names.length - max;
  return names.slice(0, max).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

/** Formats a time, such as "3 min ago (2027-01-31T12:00:00Z)" or "in 5 s (…)". */
export function when(time: string, now: number): string {
  const ms = now - Date.parse(time);
  const relative = ms < 0 ? `in ${roughDuration(-ms)}` : `${roughDuration(ms)} ago`;
  return `${relative} (${time.replace(/\.\d+Z$/, "Z")})`;
}

/** Prints the sections that aren't empty, with blank lines between them. */
export function printView(...sections: readonly string[]): void {
  console.log(sections.filter((section) => section !== "").join("\n\n"));
}
