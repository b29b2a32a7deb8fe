/** Faults in how replicas store operations and index their IDs. */
import { type Mutation, test } from "../mutation.ts";

const killer = (title: string) => test("test/replica/operation-tables.test.ts", title);
const MODEL = killer("stored operations behave like a map");
const COLLISIONS = killer("100,000 IDs that share a bucket leave every row and lookup bounded");
const IMPORTED = killer("an imported operation is found if its log index %s");
const INDEX = "src/replica/storage/operation-index.ts";
const TABLES = "src/replica/storage/operation-tables.ts";

export const operations: readonly Mutation[] = [
  {
    id: "journal-replayed-twice",
    fault: "an ID commits again after a restart",
    file: INDEX,
    before: "if (row > this.#lastTurnOf(hash % BUCKETS))",
    after: "if (row >= this.#lastTurnOf(hash % BUCKETS))",
    killer: MODEL,
  },
  {
    id: "location-outlives-checkpoint",
    fault: "an ID commits again after a checkpoint",
    file: TABLES,
    before: "    this.#locations.clear();\n    if (this.#unwritten.size === 0)",
    after: "    if (this.#unwritten.size === 0)",
    killer: MODEL,
  },
  {
    id: "prefetch-skips-old-table",
    fault: "an ID from before the upgrade commits again",
    file: TABLES,
    before: " && !used?.has(id)",
    after: "",
    killer: MODEL,
  },
  {
    id: "appended-before-finalizing",
    fault: "a rollback is impossible before the upgrade is finalized",
    file: TABLES,
    before: "isFinalized && ",
    after: "",
    killer: MODEL,
  },
  {
    id: "appended-without-totals",
    fault: "a row that is lost just after a second upgrade goes unnoticed",
    file: TABLES,
    before: "this.#tableSet.of(table).hasTotals",
    after: "table",
    killer: killer("nothing is appended until the totals that a rollback has discarded are counted again"),
  },
  {
    id: "outdated-bucket-trusted",
    fault: "an ID commits again after the disk has lost a write to its bucket",
    file: INDEX,
    before: " && bucket.turn === turn",
    after: "",
    killer: killer("despite an outdated %s"),
  },
  {
    id: "outdated-journal-trusted",
    fault: "an ID commits again after the disk has lost a write to the journal",
    file: INDEX,
    before: "journal.verifyTotals();",
    after: "",
    killer: killer("despite an outdated %s"),
  },
  {
    id: "failed-attempt-trusted",
    fault: "an ID commits again after the disk has lost the deletion of its failed attempt",
    file: TABLES,
    before: ' && guessed.state === "COMMITTED"',
    after: "",
    killer: killer("despite a failed attempt whose row wasn't deleted"),
  },
  {
    id: "lost-operation-crashes",
    fault: "a replica that has lost an operation crashes repeatedly instead of repairing itself",
    file: "src/replica/storage/table.ts",
    before: "    this.#database.mismatch(damage, undefined);\n    throw damage;",
    after: "    throw new Error(damage.message);",
    killer: killer(
      "is repaired if an expiring operation is missing from a table that is too large to recount at once",
    ),
  },
  {
    id: "bucket-unbounded",
    fault: "IDs that share a bucket make its row grow without limit",
    file: INDEX,
    before: "list.length >= LIST_CHARACTERS_MAX || ",
    after: "",
    killer: COLLISIONS,
  },
  {
    id: "matches-unbounded",
    fault: "IDs that share a hash make each lookup read hundreds of operations",
    file: INDEX,
    before: " || matches.length >= MATCHES_MAX",
    after: "",
    killer: COLLISIONS,
  },
  {
    id: "operation-overwritten",
    fault: "an imported operation replaces another one with the same log index",
    file: TABLES,
    before: "record.log_index > last && ",
    after: "mayAppend && ",
    killer: IMPORTED,
  },
  {
    id: "imprecise-log-index",
    fault: "an import with a huge log index stops all replicas",
    file: TABLES,
    before: " && Number.isSafeInteger(record.log_index)",
    after: "",
    killer: IMPORTED,
  },
  {
    id: "damaged-index-salvaged",
    fault: "a salvaged export has the wrong version of an operation",
    file: TABLES,
    before: "if (this.#database.ignored === ignored) return result;",
    after: "return result;",
    killer: killer("on a single server can be salvaged with all operations despite %s"),
  },
  {
    id: "checksum-columns-missing",
    fault: "a replica can't store operations after a rollback and a second upgrade",
    file: "src/replica/storage/store.ts",
    before: "database.transaction(() => addMissingColumns(database))",
    after: "void 0",
    killer: killer(
      "the new tables receive checksum columns if an older release has added them to the others",
    ),
  },
  {
    id: "filter-misses-absorbed",
    fault: "an ID commits again once its bucket has absorbed it",
    file: INDEX,
    before: "      this.#setFilter(number, entries);\n",
    after: "",
    killer: MODEL,
  },
  {
    id: "filter-misreads-tag",
    fault: "an ID commits again if its hash has a letter",
    file: INDEX,
    before: "code - 87",
    after: "code - 86",
    killer: MODEL,
  },
];
