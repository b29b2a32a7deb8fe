/** Output of the commands: tables for people, JSON for programs. */

import { fchmodSync, fstatSync } from "node:fs";
import type { WorkerView } from "../../src/api/workers.ts";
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

export function workerTable(workers: readonly WorkerView[]): string {
  const rows = workers.map((worker) => [
    worker.worker_id,
    [worker.state, ...(worker.draining ? ["draining"] : []), ...(worker.paused ? ["paused"] : [])].join(", "),
    leasesOf(worker),
    worker.circuits.join(","),
    worker.registered_at,
  ]);
  const reasons = workers.flatMap(({ worker_id, problems = [] }) =>
    problems.map(({ circuit, reason }) =>
      printable(`${worker_id} takes no tasks${circuit === undefined ? "" : ` of ${circuit}`}: ${reason}`),
    ),
  );
  const listed = table([["WORKER", "STATE", "LEASES", "CIRCUITS", "SINCE"], ...rows]);
  return reasons.length === 0 ? listed : [listed, "", ...reasons].join("\n");
}

export function short(text: string, length = 22): string {
  return text.length <= length ? text : `${text.slice(0, length)}…`;
}

/** If the output is redirected to a file, makes that file readable only for the user of this process. */
export function protectOutput(): void {
  const { fd = 1 } = process.stdout;
  if (fstatSync(fd).isFile()) fchmodSync(fd, 0o600);
}

/** Formats a worker's leases and slots. Leases that are prefetched or being delivered follow a plus sign. */
function leasesOf({ leases, max_concurrent_tasks, prefetch = 0 }: WorkerView): string {
  const slots = max_concurrent_tasks - prefetch;
  const more = prefetch > 0 ? leases.length - slots : 0;
  return more > 0 ? `${slots}/${slots}+${more}` : `${leases.length}/${slots}`;
}
