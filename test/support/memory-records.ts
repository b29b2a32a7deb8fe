/** An in-memory implementation of `Records`, for tests and simulations. */
import type { Records, RecordTypes, Table } from "../../src/state-machine/record-store.ts";
import type { TaskRecord } from "../../src/state-machine/records.ts";
import { hasEnded } from "../../src/state-machine/task-status.ts";

type Tables = { readonly [T in Table]: Map<string, RecordTypes[T]> };

export function createMemoryRecords(): Records {
  const tables: Tables = {
    tasks: new Map(),
    inputs: new Map(),
    workers: new Map(),
    events: new Map(),
    content: new Map(),
    keys: new Map(),
    key_order: new Map(),
    ended: new Map(),
    operations: new Map(),
    operation_order: new Map(),
    system_events: new Map(),
    history: new Map(),
    commands: new Map(),
    circuits: new Map(),
    circuit_definitions: new Map(),
    files: new Map(),
    file_contents: new Map(),
    file_dues: new Map(),
    children: new Map(),
    graph_steps: new Map(),
    members: new Map(),
    addresses: new Map(),
    locations: new Map(),
    tokens: new Map(),
    meta: new Map(),
  };
  const arrivals: { readonly sequence: number; readonly task_id: string }[] = [];

  /** Position of the first arrival with at least this `sequence`. */
  function position(sequence: number): number {
    let low = 0;
    let high = arrivals.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((arrivals[middle]?.sequence ?? 0) < sequence) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  function table<T extends Table>(name: T): Map<string, RecordTypes[T]> {
    return tables[name] as Map<string, RecordTypes[T]>;
  }

  function put<T extends Table>(name: T, key: string, record: RecordTypes[T]): void {
    if (name === "tasks" && !tables.tasks.has(key)) {
      const { sequence } = record as TaskRecord;
      arrivals.splice(position(sequence), 0, { sequence, task_id: key });
    }
    table(name).set(key, record);
  }

  return {
    get: (name, key) => table(name).get(key),
    reportMissing() {},
    prefetch() {},
    put,
    add: put,
    delete(name, key) {
      const sequence = name === "tasks" ? tables.tasks.get(key)?.sequence : undefined;
      if (sequence !== undefined) arrivals.splice(position(sequence), 1);
      tables[name].delete(key);
    },
    keys: (name, after, limit, descending) =>
      [...tables[name].keys()]
        .filter((key) => (descending ? key < after : key > after))
        .sort((one, other) => (one < other !== (descending === true) ? -1 : 1))
        .slice(0, limit),
    live: (name) => table(name).entries(),
    *openTasks() {
      for (const task of tables.tasks.values()) if (!hasEnded(task.status)) yield task;
    },
    arrivals(after, limit) {
      const first = position(after + 1);
      return arrivals.slice(first, first + limit);
    },
    *findTasks(places, { wanted, mayMatch } = {}) {
      for (const place of places) {
        const task = wanted?.(place) === false ? undefined : tables.tasks.get(place.task_id);
        yield [place, task && mayMatch?.(JSON.stringify(task)) === false ? undefined : task];
      }
    },
    *newestTasks(before = Number.POSITIVE_INFINITY) {
      for (let at = position(before) - 1; at >= 0; at--) {
        const { sequence, task_id } = arrivals[at] as (typeof arrivals)[number];
        yield { sequence, task: tables.tasks.get(task_id) };
      }
    },
  };
}
