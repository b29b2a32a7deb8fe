/** The simulation's invariants. Each check yields a description of every violation that it finds. */
import { exportLine } from "../../../src/api/exports.ts";
import type { Engine } from "../../../src/replica/engine.ts";
import { OPERATION_TABLES, RECORD_KINDS } from "../../../src/replica/storage/record-kinds.ts";
import { layoutOf } from "../../../src/replica/storage/schema.ts";
import type { StoredTotals } from "../../../src/replica/storage/totals.ts";
import {
  type Caller,
  type Query,
  RULES_VERSION,
  type StateMachine,
} from "../../../src/state-machine/index.ts";
import type { Table } from "../../../src/state-machine/record-store.ts";
import { referencesOf } from "../../../src/state-machine/state/file-registry.ts";
import { hasEnded } from "../../../src/state-machine/task-status.ts";
import type { Random } from "../../raft/simulation/random.ts";
import { recordsOf } from "../../support/records.ts";
import type { Disk } from "../platform.ts";
import { EXPORT_ID, Model, secretsIn } from "./model.ts";
import type { Plan } from "./plan.ts";

type Violations = Iterable<string>;

function canonical(value: unknown): string {
  const byKey = ([a]: [unknown, unknown], [b]: [unknown, unknown]) => (String(a) < String(b) ? -1 : 1);
  const sorted = (_: string, inner: unknown): unknown => {
    if (inner instanceof Map) return [...inner].sort(byKey);
    const isObject = typeof inner === "object" && inner !== null && !Array.isArray(inner);
    return isObject ? Object.fromEntries(Object.entries(inner).sort(byKey)) : inner;
  };
  return JSON.stringify(value, sorted) ?? "undefined";
}

/** Compares two values regardless of the order of their keys, and quotes the first difference. */
export function* same(what: string, expected: unknown, actual: unknown): Violations {
  if (!(expected instanceof Map) && JSON.stringify(expected) === JSON.stringify(actual)) return;
  const [a, b] = [canonical(expected), canonical(actual)];
  if (a === b) return;
  let at = 0;
  while (a[at] === b[at]) at++;
  const around = (text: string): string => text.slice(Math.max(0, at - 90), at + 140);
  yield `${what} differs\n  expected: ${around(a)}\n  actual:   ${around(b)}`;
}

export function rowsOf(disk: Disk, query: string): readonly Record<string, unknown>[] {
  return disk.exec(query, []).rows as Record<string, unknown>[];
}

export function tablesOf(disk: Disk): readonly string[] {
  return rowsOf(disk, "SELECT name FROM sqlite_master WHERE type = 'table'").map(({ name }) => String(name));
}

/** Reads a row of the `state` table. Returns undefined if it is missing, or too damaged to parse. */
export function storedState(disk: Disk, key: string) {
  const [row] = rowsOf(disk, `SELECT body FROM state WHERE key = '${key}' AND json_valid(body)`);
  return row && JSON.parse(String(row.body));
}

/** Compares stored totals with a recount that shares no code with the product's. */
export function* correctTotals(disk: Disk, generation: number, totals: StoredTotals): Violations {
  for (const [kind, stored] of Object.entries(totals)) {
    const table = `${kind}_${generation}`;
    const { head = {}, keyColumns } = layoutOf(table) ?? {};
    const key = Object.entries(head).slice(0, keyColumns);
    const through = "through" in stored ? stored.through : undefined;
    const cursor = key.map(([, type], at) => `CAST(x'${through?.[at]}' AS ${type.split(" ")[0]})`);
    const where = through ? `WHERE (${key.map(([column]) => column)}) <= (${cursor})` : "";
    const [found] = rowsOf(
      disk,
      `SELECT count(*) AS rows, total(body_checksum) AS sum FROM ${table} ${where}`,
    );
    const expected = "through" in stored ? stored.counted : stored;
    yield* same(`the totals of ${table}`, [found?.rows, Number(found?.sum) >>> 0], expected);
  }
}

/** Compares a replica's checkpoint with the model, which must be at the same entry. */
export function* sameRecords(model: Model, disk: Disk): Violations {
  model.machine.takeChanges();
  const stored = new Map(recordsOf((query) => rowsOf(disk, query)));
  stored.delete("arrivals");
  const indexing: readonly string[] = OPERATION_TABLES;
  for (const table of Object.keys(RECORD_KINDS).filter((kind) => !indexing.includes(kind)) as Table[])
    for (const [key, record] of model.records.live(table)) {
      const text = stored.get(`${table} ${key}`);
      if (text !== JSON.stringify(record))
        yield* same(`record ${key} of ${table}`, record, text && JSON.parse(text));
      stored.delete(`${table} ${key}`);
    }
  for (const id of stored.keys()) yield `the checkpoint has an extra record: ${id}`;
}

function allPages(machine: StateMachine, query: object): readonly unknown[] {
  const items: unknown[] = [];
  let cursor: string | undefined;
  do {
    const page = machine.query({ ...query, ...(cursor && { cursor }) } as Query) as {
      readonly items: readonly unknown[];
      readonly next_cursor?: string;
    };
    items.push(...page.items);
    cursor = page.next_cursor;
  } while (cursor !== undefined);
  return items;
}

const CALLERS: readonly (Caller | undefined)[] = [
  undefined,
  undefined,
  { owner: "cy", separate: true },
  { owner: "ann", circuits: ["r*"] },
];
const FILTERS: readonly object[] = [
  {},
  { statuses: ["pending", "blocked"] },
  { statuses: ["failed", "completed"] },
  { circuit: "range" },
  { worker_id: "w1" },
  { tag: "tag1" },
  { attempted: true },
  { unmatched: true },
];
export const REPLICA_NAMES = [1, 2, 3, 4].map((number) => `coordinator-${number}`);

/** Runs every kind of query on a replica's state machine and on the model, which must be at the same entry. */
export function* sameResponses(model: Model, other: StateMachine, random: Random): Violations {
  const { time } = model.machine;
  const common = { by: random.pick(CALLERS), limit: random.pick([3, 50]) };
  const filter = random.pick(FILTERS);
  const action = random.pick(["cancel", "retry", "delete"]);
  const taskIds = [1, 2, 3, 4, 5].flatMap(() => random.pick(model.all("tasks"))?.task_id ?? []);
  // The leader has already looked at its queue with the current time, so we can't ask about the past. We leave
  // out `workloads`, an estimate that depends on the order in which a replica has loaded its leases.
  const soon = Date.now() + 500;
  const queries: Record<string, (machine: StateMachine) => unknown> = {
    tasks: (machine) => allPages(machine, { type: "tasks", ...common, ...filter }),
    changeable: (machine) =>
      allPages(machine, { type: "changeable", action, ...common, ...filter }).toSorted(),
    history: (machine) =>
      (["minute", "hour"] as const).map((step) =>
        machine.query({ type: "history", step, from: time - 600_000, to: time }),
      ),
    operations: (machine) => machine.query({ type: "operations", after: 0, ...common } as Query),
    feed: ({ feed }) => {
      const cursor = feed.open(undefined, true, common.by);
      return cursor && feed.read(cursor, 300, 1_000_000)?.items;
    },
    counts: ({ counts }) => [
      [counts.tasks, counts.workers, counts.capacity, counts.fleet, counts.backlog],
      [counts.tasks_assigned, counts.entries_failed, counts.circuits.map(canonical).sort()],
    ],
    timers: ({ nextAdvance, firstEnded, files, tokens, erasures, leases }) => [
      [nextAdvance, firstEnded, files.nextDue, tokens.nextExpiry],
      [erasures.since, leases.deadlines.nextAfter(time)],
    ],
    tokens: ({ tokens }) => [tokens.index, tokens.all()],
    members: ({ members }) =>
      REPLICA_NAMES.map((name) => {
        const latest = members.latest(name);
        return [latest?.log_index, latest && members.address(latest.replica_id), members.location(name)];
      }),
    demand: (machine) => machine.demand(soon),
    others: (machine) => [
      machine.operationSpace,
      machine.failingWorkers,
      machine.servedCircuits(),
      machine.backups,
    ],
  };
  for (const type of ["workers", "files", "circuits"])
    queries[type] = (machine) => allPages(machine, { type, ...common });
  for (const type of ["task", "relatives", "pipeline", "result"])
    queries[type] = (machine) =>
      taskIds.map((taskId) => machine.query({ type, task_id: taskId, prover: false, ...common } as Query));
  for (const [name, query] of Object.entries(queries))
    yield* same(`the response to ${name}`, query(model.machine), query(other));
}

/** Recounts what the state machine counts incrementally. */
export function* correctCounts(model: Model): Violations {
  const { counts, files, operationSpace } = model.machine;
  const sum = (numbers: readonly (number | undefined)[]) => numbers.reduce<number>((a, b) => a + (b ?? 0), 0);
  const tasks = model.all("tasks");
  const open = tasks.filter(({ status }) => !hasEnded(status));
  const stored = model.all("files").filter(({ state }) => state !== "deleted");
  const users = [
    ...tasks.map((task) => referencesOf(task)),
    ...model.all("circuits").map(({ files = [] }) => files),
  ];
  const payloads = model.all("operations").filter(({ payload }) => payload !== undefined);

  yield* same(
    "the backlog",
    { tasks: open.length, bytes: sum(open.map((task) => task.input_bytes)) },
    counts.backlog,
  );
  for (const status of ["blocked", "scheduled", "pending", "assigned", "in_progress"] as const)
    yield* same(
      `the count of ${status} tasks`,
      open.filter((task) => task.status === status).length,
      counts.tasks[status],
    );
  yield* same(
    "the count of inputs",
    tasks.filter(({ input }) => input === undefined).length,
    model.all("inputs").length,
  );
  yield* same(
    "the size of the operations",
    sum(payloads.map((one) => one.payload_bytes)),
    operationSpace.bytes,
  );
  const usage = [files.usage?.files ?? 0, files.usage?.bytes ?? 0];
  yield* same("the file usage", [stored.length, sum(stored.map(({ bytes }) => bytes))], usage);
  for (const fileId of users.flat())
    if (!stored.some(({ file_id }) => file_id === fileId)) yield `file ${fileId} is in use, but was deleted`;
  for (const { file_id, references } of stored) {
    const expected = users.filter((fileIds) => fileIds.includes(file_id)).length;
    yield* same(`the references to file ${file_id}`, expected, sum(references.map(([, count]) => count)));
  }
  for (const { task_id } of tasks) {
    const expected = open.filter(({ after = {} }) => Object.values(after).includes(task_id)).length;
    yield* same(
      `the open children of ${task_id}`,
      expected,
      model.records.get("children", task_id)?.open ?? 0,
    );
  }
}

export function linesOf(text: string): readonly unknown[] {
  return text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
}

/** The fields of an export that refer to one cluster's log. */
const LOCAL_FIELDS = /^(term|imported_at|(log|created|ended|granted|applied)_index)$/;

function portable(line: unknown): string {
  return JSON.stringify(JSON.parse(canonical(line)), (key, value) => {
    if (LOCAL_FIELDS.test(key)) return undefined;
    return value === "assigned" ? "in_progress" : value;
  });
}

/** Imports the model's export through the API's schema, and exports it again. */
export function* exportRoundTrips(model: Model): Violations {
  const lines = linesOf(model.export());
  const copy = new Model();
  const { time, nextAdvance = Number.POSITIVE_INFINITY } = model.machine;
  for (const [at, line] of lines.entries()) {
    const { data: item, error } = exportLine.safeParse(line);
    if (error) return yield `an export fails the import's schema: ${JSON.stringify(error.issues[0])}`;
    const command = {
      v: RULES_VERSION,
      id: `${at}`,
      type: "import-line",
      export_id: EXPORT_ID,
      line: at + 1,
      item,
    };
    const outcome = copy.apply({ type: "command", index: at + 1, term: 1, time, command } as never);
    if (outcome?.type === "refused") return yield `the import rejects an export: ${outcome.detail}`;
  }
  yield* correctCounts(copy);
  // An import finishes pending pipeline steps, so it may differ if there are any.
  if (nextAdvance <= time) return;
  const imported = new Set(linesOf(copy.export()).map(portable));
  for (const line of lines.map(portable))
    if (!imported.has(line)) yield `an import changes ${line.slice(0, 300)}`;
}

/** Looks for inputs that were erased by log entry `through`, and are still in one of these tables. */
export function* erased(model: Model, disk: Disk, tables: readonly string[], through: number): Violations {
  for (const table of tables)
    for (const { body } of rowsOf(disk, `SELECT body FROM ${table} WHERE instr(body, 'SECRET-')`))
      for (const secret of secretsIn(String(body))) {
        const erasedAt = model.erasedAt.get(secret) ?? Number.POSITIVE_INFINITY;
        // A later entry can contain the same input again, for example as a retry.
        if (erasedAt <= through && (model.mentionedAt.get(secret) ?? 0) <= erasedAt)
          yield `${table} still has ${secret}, which entry ${erasedAt} erased`;
      }
}

/**
 * Checks that a replica still writes checkpoints and compacts its log. Compaction takes several events and waits
 * until it is worthwhile, so it may be up to two checkpoints behind.
 */
export function* boundedLog({ id, store, checkpoints }: Engine, settings: Plan["variables"]): Violations {
  const covered = checkpoints.index - store.log.firstIndex + 1;
  if (covered > Number(settings.LOG_TAIL_ENTRIES) + 2 * Number(settings.CHECKPOINT_ENTRIES))
    yield `the log of ${id} keeps ${covered} entries that its checkpoint covers`;
  if (checkpoints.entriesSinceCheckpoint > Number(settings.MAX_LOG_ENTRIES))
    yield `the log of ${id} has ${checkpoints.entriesSinceCheckpoint} entries after its checkpoint`;
}

/** The overflow of an export can contain erased inputs, so it must not outlast the export. */
export function* noOverflow(disk: Disk): Violations {
  if (tablesOf(disk).includes("export_overflow") && rowsOf(disk, "SELECT 1 FROM export_overflow").length > 0)
    yield "export_overflow still has rows after its export";
}

const DELETED_TABLES = ["tasks", "inputs", "content", "children", "keys", "operations", "workers"] as const;
const FILE_TABLES = ["files", "file_contents", "file_dues"] as const;

/** Looks for anything that remains after all records have been deleted or have expired. */
export function* nothingLeft(model: Model, disk: Disk): Violations {
  for (const table of [...DELETED_TABLES, ...FILE_TABLES])
    for (const record of model.all(table)) yield `${table} still has ${canonical(record).slice(0, 300)}`;
  for (const table of ["ended", "graph_steps", "key_order", "operation_order"] as const)
    if (model.all(table).length > 1) yield `${table} still has ${model.all(table).length} buckets`;
  const tables = tablesOf(disk);
  if (tables.filter((name) => name.startsWith("live_")).length > 1) yield "the staging tables still exist";
  for (const table of tables.filter((name) => /^(sharing|export)/.test(name)))
    if (rowsOf(disk, `SELECT 1 FROM ${table}`).length > 0) yield `${table} still has rows`;
}
