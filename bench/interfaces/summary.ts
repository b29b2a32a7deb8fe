/** Condenses the section's results into a Markdown table, with one line for each feature and baseline. */
import type { Row } from "./row.ts";

export interface Outcome {
  readonly row: Row;
  readonly ratio: number;
}

/** A row's name is its feature, followed by the interface or variant. */
const FEATURE = /^(wait-many|each-\w+|\w+)-/;

export function summaryOf(outcomes: readonly Outcome[]): string {
  const groups = Map.groupBy(outcomes, ({ row }) => `${FEATURE.exec(row.name)?.[1]} | ${row.against}`);
  const lines = Array.from(groups, ([heading, members]) => {
    const cells = members.map(({ row: { name, target }, ratio }) => {
      const due = target === undefined ? "" : ` (${target})`;
      return `${name.replace(FEATURE, "")} ${ratio.toFixed(1)}${due}`;
    });
    return `| ${heading} | ${cells.join(", ")} |`;
  });
  return ["| Work | Baseline | Ratio (target) |", "|---|---|---|", ...lines].join("\n");
}
