/**
 * The registry of operator-registered circuits. A name always refers to the same circuit, so tasks, caches
 * and log replays don't need to track circuit versions. Each circuit's index entry is in memory, while its
 * definition and key stay in their table.
 */

import type { RecordTypes, Table } from "../record-store.ts";
import { CALCULATORS_MAX, type CircuitDefinition, type CircuitRecord, type InputList } from "../records.ts";
import { RULE } from "../rules.ts";
import { CIRCUITS, type FileRegistry } from "./file-registry.ts";

type CircuitTable = Extract<Table, "circuits" | "circuit_definitions">;

interface CircuitRecords {
  readonly files: FileRegistry;
  readonly rules: number;
  setPaused(circuit: string, paused: boolean): void;
  get<T extends CircuitTable>(table: T, key: string): RecordTypes[T] | undefined;
  put<T extends CircuitTable>(table: T, key: string, record: RecordTypes[T]): void;
  delete(table: CircuitTable, key: string): void;
}

export class CircuitRegistry {
  readonly #records: CircuitRecords;
  readonly #live: () => Iterable<readonly [key: string, record: CircuitRecord]>;
  /** How many times the list of circuits has changed since this replica started. */
  changes = 0;

  constructor(records: CircuitRecords, live: () => Iterable<readonly [key: string, record: CircuitRecord]>) {
    this.#records = records;
    this.#live = live;
  }

  get(name: string): CircuitRecord | undefined {
    return this.#records.get("circuits", name);
  }

  /** Returns all circuits, including retired ones, sorted by name. */
  all(): readonly CircuitRecord[] {
    return Array.from(this.#live(), ([, circuit]) => circuit).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  definition(name: string): CircuitDefinition | undefined {
    return this.#records.get("circuit_definitions", name)?.definition;
  }

  inputs(name: string): InputList | undefined {
    return this.#records.get("circuit_definitions", name)?.inputs;
  }

  /**
   * Stores a circuit. If no input list is given, we keep the existing one. It is still accurate, because
   * re-registering a circuit can't change its files.
   */
  put(circuit: CircuitRecord, definition: CircuitDefinition | undefined, list?: InputList): void {
    this.changes++;
    this.#records.put("circuits", circuit.name, circuit);
    if (definition === undefined) return;
    const inputs = this.#records.rules >= RULE.inputLists && (list ?? this.inputs(circuit.name));
    this.#records.put("circuit_definitions", circuit.name, { v: 1, definition, ...(inputs && { inputs }) });
  }

  /**
   * Marks a circuit as retired. It remains listed until its last open task finishes. Its definition is
   * retained even then, because its proofs can't be verified without the key.
   */
  retire(circuit: CircuitRecord, openTasks: number): void {
    const { v, name, vk_hash } = circuit;
    if (!circuit.retired || openTasks === 0) this.changes++;
    if (openTasks > 0) {
      this.#records.put("circuits", name, { ...circuit, retired: true, open_tasks: openTasks });
      return;
    }
    this.#records.files.refer(CIRCUITS, circuit.files, []);
    this.#records.put("circuits", name, { v, name, vk_hash, retired: true });
    this.#records.setPaused(name, false);
    if (this.#records.rules < RULE.keepsRetiredKeys) this.#records.delete("circuit_definitions", name);
  }

  /**
   * Records that a witness calculator has produced an accepted proof. This doesn't increment `changes`,
   * because calculators appear only in leases, not in the list of circuits.
   */
  addCalculator(name: string, calculator: string): void {
    const circuit = this.get(name);
    if (this.#records.rules < RULE.listsCalculators || circuit?.digest === undefined) return;
    const { calculators: known = [] } = circuit;
    if (known.includes(calculator)) return;
    const calculators = [...known, calculator].slice(-CALCULATORS_MAX);
    this.#records.put("circuits", name, { ...circuit, calculators });
  }

  /** Updates a retired circuit's count of open tasks when one of them finishes. */
  taskEnded(name: string): void {
    const circuit = this.get(name);
    if (circuit?.open_tasks !== undefined) this.retire(circuit, circuit.open_tasks - 1);
  }
}
