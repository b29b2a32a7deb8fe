/** Output of the commands: tables for people, JSON for programs. */

import { fchmodSync, fstatSync } from "node:fs";
import { printable } from "../../src/telemetry/printable.ts";

export function table(cells: readonly (readonly string[])[]): string {
  const rows = cells.map((row) => row.map(printable));
  const columns = Math.max(0, ...rows.map((row) => row.length));
  const widths = Array.from({ length: columns }, (_, column) =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0)),
  );
  return rows
    .map((row) =>
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join("  ")
        .trimEnd(),
    )
    .join("\n");
}

/** Prints one line, whatever the text contains. */
export function print(line: string): void {
  console.log(printable(line));
}

/** The lines of a text such as a traceback, each safe to print. Indent them, so that none passes for a message of the command. */
export function linesOf(text: string): readonly string[] {
  return text.trimEnd().replaceAll("\t", "    ").split(/\r?\n/).map(printable);
}

/** Quotes a text where necessary, for a command that the user is told to run. */
export function shellWord(text: string): string {
  return /^[\w./:,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

export function warn(text: string): void {
  console.error(`troika: warning: ${printable(text)}`);
}

export function printJson(value: unknown): void {
  print(JSON.stringify(value));
}

export function short(text: string, length = 22): string {
  return text.length <= length ? text : `${text.slice(0, length)}…`;
}

/** If the output is redirected to a file, makes that file readable only for the user of this process. */
export function protectOutput(): void {
  const { fd = 1 } = process.stdout;
  if (fstatSync(fd).isFile()) fchmodSync(fd, 0o600);
}
