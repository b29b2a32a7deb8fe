/** Renders a table that fits the terminal, by truncating and then omitting its less important columns. */
import { printable } from "../../src/telemetry/printable.ts";
import { padTo, terminalWidth, truncateTo, widthOf } from "./width.ts";

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => string | undefined;
  /** Lets cells be truncated to this width. Leave it out for values that users copy, such as IDs. */
  readonly minWidth?: number;
  /** Lets the column be omitted if the table is too wide. The lowest numbers are omitted first. */
  readonly importance?: number;
}

const GAP = "  ";

/** Columns in which every cell is empty are left out. */
export function fittedTable<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): string {
  const available = terminalWidth() ?? Infinity;
  let shown = columns.flatMap(({ title, cell, minWidth = Infinity, importance = Infinity }) => {
    const values = rows.map((row) => printable(cell(row) ?? ""));
    if (values.every((value) => value === "")) return [];
    const cells = [title, ...values];
    const width = Math.max(...cells.map((text) => widthOf(text)));
    return { cells, width, minWidth: Math.min(width, Math.max(title.length, minWidth)), importance };
  });
  const exceeds = (field: "width" | "minWidth"): boolean =>
    shown.reduce((sum, column) => sum + column[field] + GAP.length, -GAP.length) > available;

  for (const column of shown.toSorted((one, other) => one.importance - other.importance))
    if (column.importance < Infinity && exceeds("minWidth")) shown = shown.filter((one) => one !== column);
  while (exceeds("width")) {
    const [widest] = shown
      .filter(({ width, minWidth }) => width > minWidth)
      .sort((one, other) => other.width - one.width);
    if (widest === undefined) break;
    widest.width--;
  }
  return (shown[0]?.cells ?? [])
    .map((_, line) =>
      shown
        .map(({ cells, width }) => padTo(truncateTo(cells[line] ?? "", width), width))
        .join(GAP)
        .trimEnd(),
    )
    .join("\n");
}
