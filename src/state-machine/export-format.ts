/** The export format: JSON Lines, with each record in its stored form. */
import type { FileRecord } from "./file-records.ts";
import type {
  CircuitDefinition,
  CircuitRecord,
  EventRecord,
  HistoryRecord,
  InputList,
  Instant,
  OperationRecord,
  TaskRecord,
  WorkerRecord,
} from "./records.ts";
import type { TokenRecord } from "./token-records.ts";

/**
 * The records in an export, keyed by line type. To export another kind, add it here. The compiler will then
 * require code to read it (`queries/export.ts`), validate it (`api/exports.ts`) and import it
 * (`apply/import.ts`).
 */
export interface ExportedRecords {
  /** A circuit is exported with its definition, if that is still stored. */
  circuit: CircuitRecord & { readonly definition?: CircuitDefinition; readonly inputs?: InputList };
  event: EventRecord;
  /** A file's metadata. Its contents aren't part of the export. */
  file: FileRecord;
  history: HistoryRecord;
  operation: OperationRecord;
  pause: { readonly v: 1; readonly circuit: string };
  /** A retried task whose failed children haven't been reopened yet. */
  reopening: { readonly v: 1; readonly task_id: string };
  /** The sequence numbers of a circuit's most recently failed tasks since its last accepted proof. */
  streak: { readonly v: 1; readonly circuit: string; readonly tasks: readonly number[] };
  task: TaskRecord;
  token: Omit<TokenRecord, "log_index">;
  worker: WorkerRecord;
}
export type RecordType = keyof ExportedRecords;

/**
 * One line of an export. The first line has type `export`, and the last has type `end`. An export without an
 * `end` line is incomplete.
 */
export type ExportLine =
  | {
      readonly type: "export";
      readonly v: 1;
      readonly export_id: string;
      readonly cluster_id: string;
      /** Index and time of the last log entry that the export includes. */
      readonly applied_index: number;
      readonly applied_time: Instant;
      /** The `seq` of the newest Critical event that was deleted before the export; 0 if none was. */
      readonly events_forgotten: number;
      /** The cluster's tenants and retention, by variable name, which `troika import` compares. From version 22. */
      readonly settings?: Readonly<Record<string, string>> | undefined;
    }
  | { [Type in RecordType]: { readonly type: Type; readonly record: ExportedRecords[Type] } }[RecordType]
  /** `lines` counts all lines, including this one. */
  | { readonly type: "end"; readonly lines: number };
