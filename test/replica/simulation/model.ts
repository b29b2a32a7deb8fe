/**
 * The reference for every replica: a state machine in memory, which applies the committed log and never
 * restarts. It runs the same code as the replicas, so it can judge their storage but not the rules.
 */
import type { LogEntry } from "../../../src/protocol/codec.ts";
import { nameOf } from "../../../src/protocol/replica-id.ts";
import type { Membership } from "../../../src/raft/index.ts";
import { createStateMachine, type MemberRole, type StateMachine } from "../../../src/state-machine/index.ts";
import type { Outcome } from "../../../src/state-machine/outcomes.ts";
import type { Records, RecordTypes, Table } from "../../../src/state-machine/record-store.ts";
import { createMemoryRecords } from "../../support/memory-records.ts";

export const EXPORT_ID = "2f1c1f0e-6f0a-4b43-9f2e-0c4a0a8c8f01";

/** Finds the unique markers that the workload puts into each task's input. */
export function secretsIn(text: string): readonly string[] {
  return text.match(/SECRET-\d+-/g) ?? [];
}

function rolesOf({ voters, learners }: Membership): readonly MemberRole[] {
  const of = (ids: readonly string[], role: MemberRole["role"]) =>
    ids.map((id) => ({ replica_id: id, node_id: nameOf(id), role }));
  return [...of(voters, "voter"), ...of(learners, "learner")];
}

export class Model {
  readonly records: Records;
  readonly machine: StateMachine;
  /** The index of the last committed entry. */
  index = 0;
  /** Each entry's JSON, its outcome, and the state machine's digest afterward, by index. */
  readonly history: { readonly text: string; readonly outcome?: Outcome; readonly digest: unknown }[] = [];
  /** For each secret, the entry that erased it, and the last entry that contained it. */
  readonly erasedAt = new Map<string, number>();
  readonly mentionedAt = new Map<string, number>();
  readonly #secretsOfTasks = new Map<string, readonly string[]>();

  constructor() {
    const memory = createMemoryRecords();
    const put = <T extends Table>(table: T, key: string, record: RecordTypes[T]): void => {
      if ("input" in record) this.#inputChanged(key, record.input);
      memory.put(table, key, record);
    };
    const remove = (table: Table, key: string): void => {
      if (table === "tasks") this.#inputChanged(key, null);
      memory.delete(table, key);
    };
    this.records = { ...memory, put, add: put, delete: remove };
    this.machine = createStateMachine({ records: this.records });
  }

  #inputChanged(taskId: string, input: unknown): void {
    const held = this.#secretsOfTasks.get(taskId) ?? [];
    const added = secretsIn(JSON.stringify(input) ?? "");
    for (const secret of added) this.erasedAt.delete(secret);
    if (input === null) for (const secret of held) this.erasedAt.set(secret, this.index);
    this.#secretsOfTasks.set(taskId, input === null ? [] : [...new Set([...held, ...added])]);
  }

  all<T extends Table>(table: T): readonly RecordTypes[T][] {
    return Array.from(this.records.live(table), ([, record]) => record);
  }

  bootstrap(voters: readonly string[]): void {
    this.machine.configure(rolesOf({ voters, learners: [] }), 0);
  }

  apply(given: LogEntry): Outcome | undefined {
    const text = JSON.stringify(given);
    const entry: LogEntry = JSON.parse(text);
    const { machine } = this;
    this.index = entry.index;
    for (const secret of secretsIn(text)) this.mentionedAt.set(secret, entry.index);
    if (entry.type === "configuration" && entry.configuration.type === "stable")
      machine.configure(rolesOf(entry.configuration), entry.index, entry.time);
    if (entry.type === "barrier" && entry.leader !== undefined) machine.elected(nameOf(entry.leader), entry);
    const outcome =
      entry.type === "command" ? structuredClone(machine.apply(entry.command, entry).outcome) : undefined;
    this.history[entry.index] = { text, digest: machine.digest, ...(outcome && { outcome }) };
    return outcome;
  }

  export(): string {
    const exported = this.machine.export({
      export_id: EXPORT_ID,
      cluster_id: "troika",
      applied_index: this.index,
    });
    const text = exported.next(Number.POSITIVE_INFINITY)?.text ?? "";
    exported.close();
    return text;
  }
}
