/** A replica's storage with totals, for testing how it stores operations. */
import type { OperationRecord } from "../../src/state-machine/records.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { FRESH, META } from "../../src/state-machine/state/meta.ts";
import { ReplicaStorage } from "./storage-pair.ts";

export function operationOf(id: string, logIndex: number): OperationRecord {
  const position = { log_index: logIndex, term: 1, time: 0, expires_at: 1e13 };
  const contents = { type: "test", payload: "1", payload_bytes: 1, digest: "d", schema_version: 1 };
  return { v: 1, operation_id: id, state: "COMMITTED", ...position, ...contents };
}

export class OperationStorage extends ReplicaStorage {
  /** The state machine version that the next checkpoint records. */
  rules: number;
  #lastIndex = 0;

  constructor(rules: number = RULE.numberedOperations) {
    super();
    this.rules = rules;
    while (!this.store.isChecksummed) this.store.addChecksums();
    while (!this.store.hasTotals) this.store.addTotals();
  }

  /** Adds new operations, and writes a checkpoint. */
  write(ids: Iterable<string> = []): void {
    const { records } = this.store;
    for (const id of ids) records.put("operations", id, operationOf(id, ++this.#lastIndex));
    records.put("meta", META, { ...FRESH, rules: this.rules });
    this.checkpoint([], [{ table: "meta", key: META }]);
  }

  count(table: string): number {
    const query = `SELECT count(*) AS rows FROM ${table}_${this.store.records.tableSet.number}`;
    return (this.disk.exec(query, []).rows as { rows: number }[])[0]?.rows ?? 0;
  }
}
