/**
 * Circuits that operators have registered. A name keeps its meaning forever, so tasks, caches and replays of the log need no
 * version of a circuit. Its index entry is in memory; the definition, with its key, is only in its table.
 */

import type { RecordTypes, Table } from "../record-store.ts";
import { CALCULATORS_MAX, type CircuitDefinition, type CircuitRecord, type InputList } from "../records.ts";
import { RULE } from "../rules.ts";
import { CIRCUITS, type FileRegister } from "./file-register.ts";

type CircuitTable = Extract<Table, "circuits" | "circuit_definitions">;

interface CircuitRecords {
  readonly files: FileRegister;
  readonly rules: number;
  setPaused(circuit: string, paused: boolean): void;
  get<T extends CircuitTable>(table: T, key: string): RecordTypes[T] | undefined;
  put<T extends CircuitTable>(table: T, key: string, record: RecordTypes[T]): void;
  delete(table: CircuitTable, key: string): void;
}

export class CircuitRegister {
  readonly #records: CircuitRecords;
  readonly #live: () => Iterable<readonly [key: string, record: CircuitRecord]>;
  /** Changes of the list since this replica started. */
  changes = 0;

  constructor(records: CircuitRecords, live: () => Iterable<readonly [key: string, record: CircuitRecord]>) {
    this.#records = records;
    this.#live = live;
  }

  get(name: string): CircuitRecord | undefined {
    return this.#records.get("circuits", name);
  }

  /** Returns all circuits in order of their names, including retired ones. */
  all(): readonly CircuitRecord[] {
    return Array.from(this.#live(), ([, circuit]) => circuit).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  definition(name: string): CircuitDefinition | undefined {
    return this.#records.get("circuit_definitions", name)?.definition;
  }

  inputs(name: string): InputList | undefined {
    return this.#records.get("circuit_definitions", name)?.inputs;
  }

  /** Without a new input list, the circuit keeps the one that it has, because its files can't have changed. */
  put(circuit: CircuitRecord, definition: CircuitDefinition | undefined, list?: InputList): void {
    this.changes++;
    this.#records.put("circuits", circuit.name, circuit);
    if (definition === undefined) return;
    const inputs = this.#records.rules >= RULE.inputLists && (list ?? this.inputs(circuit.name));
    this.#records.put("circuit_definitions", circuit.name, { v: 1, definition, ...(inputs && { inputs }) });
  }

  /** The circuit is listed until its last open task has ended. Its definition stays, because proofs are useless without their key. */
  retire(circuit: CircuitRecord, open_tasks: number): void {
    const { v, name, vk_hash } = circuit;
    if (!circuit.retired || open_tasks === 0) this.changes++;
    if (open_tasks > 0) {
      this.#records.put("circuits", name, { ...circuit, retired: true, open_tasks });
      return;
    }
    this.#records.files.refer(CIRCUITS, circuit.files, []);
    this.#records.put("circuits", name, { v, name, vk_hash, retired: true });
    this.#records.setPaused(name, false);
    if (this.#records.rules < RULE.keepsRetiredKeys) this.#records.delete("circuit_definitions", name);
  }

  /** A proof from this calculator's witness was accepted. Only leases show calculators, so the list of circuits has not changed. */
  addCalculator(name: string, calculator: string): void {
    const circuit = this.get(name);
    if (this.#records.rules < RULE.listsCalculators || circuit?.digest === undefined) return;
    const { calculators: known = [] } = circuit;
    if (known.includes(calculator)) return;
    const calculators = [...known, calculator].slice(-CALCULATORS_MAX);
    this.#records.put("circuits", name, { ...circuit, calculators });
  }

  /** An open task of this circuit has ended. */
  taskEnded(name: string): void {
    const circuit = this.get(name);
    if (circuit?.open_tasks !== undefined) this.retire(circuit, circuit.open_tasks - 1);
  }
}
