/** Renders operations: a list for people on a terminal, one with stable columns for scripts, and a single one. */
import { asWritten } from "../../src/api/as-written.ts";
import type { Overview } from "../../src/api/overview.ts";
import { count, plural, roughDuration } from "../../src/api/quantities.ts";
import type { Operation, OperationGap } from "../../src/client/client.ts";
import { fileSize } from "../../src/util/bytes.ts";
import { writeExactJson } from "../../src/util/exact-numbers.ts";
import { fittedTable } from "../terminal/fitted-table.ts";
import { linesOf, short, table } from "../terminal/output.ts";
import { facts, note, printView, when } from "../terminal/view.ts";
import type { Counted } from "./read-operations.ts";

/** The length of a UUID, which is the most common kind of ID. */
const ID_WIDTH_MIN = 36;
const PAYLOAD_LENGTH_MAX = 60;
/** Larger payloads aren't indented, because deep nesting could multiply their size. */
const INDENTED_LENGTH_MAX = 10_000;

const OUTCOMES: Readonly<Record<Operation["state"], string>> = {
  PENDING: "isn't committed yet",
  REPLICATED: "isn't committed yet",
  COMMITTED: "was committed",
  FAILED: "failed",
};

const timeOf = ({ committed_at, failed_at }: Operation): string | undefined => committed_at ?? failed_at;

/** Scripts may parse this table, so its columns and cells must not change. */
export function pipedOperations(operations: readonly Operation[]): string {
  return table([
    ["INDEX", "OPERATION", "STATE", "TYPE", "DAEMON", "WRITTEN", "EXPIRES"],
    ...operations.map((operation) => [
      String(operation.log_index),
      operation.operation_id,
      operation.state,
      operation.type,
      operation.daemon_id ?? "-",
      timeOf(operation) ?? "-",
      operation.expires_at ?? "-",
    ]),
  ]);
}

export function operationTable(operations: readonly Operation[]): string {
  const now = Date.now();
  const span = (time: string | undefined, sign: 1 | -1): string | undefined =>
    time && roughDuration(Math.max(0, sign * (Date.parse(time) - now)));
  return fittedTable(
    [
      { title: "INDEX", cell: ({ log_index }) => String(log_index) },
      { title: "OPERATION", cell: ({ operation_id }) => operation_id, minWidth: ID_WIDTH_MIN },
      { title: "STATE", cell: ({ state }) => state.toLowerCase() },
      { title: "TYPE", cell: ({ type }) => type, minWidth: 10 },
      { title: "DAEMON", cell: ({ daemon_id }) => daemon_id, minWidth: 10, importance: 2 },
      { title: "AGE", cell: (operation) => span(timeOf(operation), -1), importance: 4 },
      { title: "EXPIRES IN", cell: ({ expires_at }) => span(expires_at, 1), importance: 3 },
      {
        title: "PAYLOAD",
        cell: ({ payload_json }) => payload_json && short(payload_json, PAYLOAD_LENGTH_MAX),
        minWidth: 16,
        importance: 1,
      },
    ],
    operations,
  );
}

export function spaceNote(space: NonNullable<Overview["operations"]>): string {
  return note(
    `Space used: ${count(space.count)} of ${count(space.count_max)} operations, and ${fileSize(space.bytes)} of ${space.bytes_max / 2 ** 20} MiB for payloads.`,
    "This includes expired and deleted operations until they are removed.",
  );
}

/** Shows what a deletion would remove. */
export function printDryRun({ matched, truncated, types, other_types }: Counted, through: number): void {
  const operations = `${truncated ? "at least " : ""}${plural(matched, "operation")}`;
  const rows = types.map((row) => [row.type, count(row.count)]);
  const others = types.reduce((left, row) => left - row.count, matched);
  printView(
    note(`This would delete ${operations}, through log index ${through}.`, "Nothing was deleted."),
    rows.length === 0 ? "" : table([["TYPE", "OPERATIONS"], ...rows]),
    other_types === 0
      ? ""
      : note(`Not shown: ${plural(others, "operation")} of ${plural(other_types, "other type")}.`),
    truncated ? note("Only the oldest operations were counted. The rest may have other types.") : "",
  );
}

export function gapText({ reason, after, through }: OperationGap): string {
  if (reason === "ahead")
    return `--after is beyond the end of the log, which is ${after}. The cluster may have been reset, or this may be a different one.`;
  const cause =
    reason === "restored" ? "the cluster was restored from a backup" : "they expired or were deleted";
  return `Operations with log indexes from ${after + 1} to ${through} may be missing, because ${cause}.`;
}

function payloadSection({ payload, payload_json }: Operation): string {
  if (payload_json === undefined) return "";
  const text =
    payload_json.length > INDENTED_LENGTH_MAX
      ? payload_json
      : writeExactJson(asWritten(payload, payload_json), 2);
  // Don't wrap the lines, so that the JSON can be copied.
  return ["Payload", ...linesOf(text)].join("\n  ");
}

export function printOperation(operation: Operation): void {
  const { operation_id, state, error, timestamp, expires_at } = operation;
  const now = Date.now();
  const time = timeOf(operation);
  printView(
    note(`Operation ${operation_id} ${OUTCOMES[state]}.`, error),
    facts([
      ["Type", operation.type],
      ["Version", String(operation.schema_version)],
      ["Daemon", operation.daemon_id],
      ["Timestamp", timestamp !== undefined && String(timestamp)],
      ["Log index", String(operation.log_index)],
      ["Written", time && when(time, now)],
      ["Expires", expires_at && when(expires_at, now)],
    ]),
    payloadSection(operation),
  );
}
