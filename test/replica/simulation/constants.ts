/**
 * Lets a seed shrink the product's size limits, so that a few hundred commands fill segments, buckets and
 * chunks many times over. The constants become variables as their files load, so the product needs no
 * settings for them.
 */
import type { Random } from "../../raft/simulation/random.ts";

/** The small values that a seed may choose, by file. A constant without any is set by the plan instead. */
const SMALL_VALUES: Readonly<Record<string, Readonly<Record<string, readonly number[]>>>> = {
  "config/memory": { RECORDS_SHARE_MAX: [] },
  "replica/limits": {
    BATCH_BYTES_MAX: [3_000],
    LOG_CACHE_BYTES_MAX: [1, 5_000],
    LOG_TAIL_BYTES_MAX: [20_000],
    ROW_BYTES_MAX: [],
    PENDING_BYTES_MAX: [],
    POSTPONED_BYTES_MAX: [],
    STORAGE_SHARE: [],
  },
  "replica/import-commands": { ENTRY_BYTES_MAX: [0] },
  "replica/streamed-responses": { CHUNK_CHARACTERS: [] },
  "replica/consensus/proposal-queue": { QUEUE_COMMANDS_MAX: [12] },
  "replica/leader/file-recount": { RESULT_MS: [] },
  "replica/leader/timed-jobs": { SLICE_TASKS: [2, 5] },
  "replica/snapshot/checkpoints": {
    POSTPONED_CHANGES_MAX: [30],
    COMPACTED_ROWS_MAX: [1, 4],
    EARLY_CHECKPOINT_BYTES_MIN: [],
  },
  "replica/snapshot/purge": { SEGMENTS_PER_EVENT: [1] },
  "replica/snapshot/snapshot-download": { CHUNKS_BETWEEN_CHANGES: [1, 3], HELD_CHARACTERS: [2_000, 10_000] },
  "replica/snapshot/snapshot-sender": {
    CHUNK_CHARACTERS: [2_000, 10_000],
    CHANGES_PER_CHUNK: [3, 20],
    CHANGES_MAX: [60],
  },
  "replica/snapshot/table-copier": { RETRY_MS: [2_000] },
  "replica/storage/add-checksums": { STEP_CHARACTERS: [1, 3_000] },
  "replica/storage/arrival-index": { BUCKET_TASKS: [4, 8, 16], EXAMINED_MAX: [2] },
  "replica/storage/failure-record": { RETRY_DELAY_MS: [] },
  "replica/storage/log-store": { FREE_ROW_BYTES_MAX: [400], FREE_ROWS_MAX: [0, 5] },
  "replica/storage/long-bodies": { PART_CHARACTERS: [] },
  "replica/storage/operation-index": {
    BUCKETS: [],
    CHANGES_PER_ROW: [],
    JOURNAL_ROWS: [],
    TAG_BITS: [1, 3],
    LIST_CHARACTERS_MAX: [20, 60],
    MATCHES_MAX: [1, 2],
    FILTER_BITS: [8],
  },
  "replica/storage/operation-tables": { BATCH_IDS: [2], REMEMBERED_MAX: [1, 6] },
  "replica/storage/record-cache": {
    OUTDATED_MAX: [0, 10, 100],
    OUTDATED_CHARACTERS_MAX: [0, 20_000],
    BODIES_MAX: [1],
    CLEANED_MAX: [30, 100],
  },
  "replica/storage/record-pages": { SEGMENT_CHARACTERS: [1, 2_000, 8_000], INTERNED_MAX: [1] },
  "replica/storage/record-store": {
    PREFETCH_MIN: [1],
    PREFETCH_BYTES_MAX: [2_048],
    SEARCHED_BYTES_MAX: [800],
  },
  "replica/storage/record-table": { CHUNK_CHARACTERS: [1] },
  "replica/storage/recount": { STEP_CHARACTERS: [1, 3_000] },
  "replica/storage/row-keys": { HASH_BITS: [1, 3] },
  "replica/storage/table": { PARAMETERS_MAX: [10, 25] },
  "replica/storage/table-set": { DOUBT_STEPS_MAX: [1] },
  "state-machine/apply/expiry": { FEW_RECORDS: [1] },
  "state-machine/apply/files": { SETTLED_AFTER_MS: [] },
  "state-machine/apply/idempotency": {
    KEY_MS: [],
    COMMAND_MS: [20_000],
    COMMANDS_MAX: [200],
    KEYS_MAX: [4],
    EXPIRED_BUCKETS_MAX: [2],
  },
  "state-machine/apply/operations": { FAILURE_MS: [] },
  "state-machine/file-records": { LISTED_TASKS_MAX: [1, 2] },
  "state-machine/graphs/retrying": { SLICE_TASKS: [2, 3] },
  "state-machine/queries/event-feed": { SYSTEM_EVENTS_MAX: [] },
  "state-machine/queries/export": { KEY_BATCH_SIZE: [1, 3] },
  // An upgrade can skip a release, and then also has to count the first totals of full tables.
  "state-machine/rules": { AUTOMATIC_RULES: [15] },
  "state-machine/scheduling/deadlines": { STALE_MAX: [0, 4] },
  "state-machine/scheduling/task-queue": { STALE_MAX: [0, 4], PRIORITY_STEP_MS: [500] },
  "state-machine/state/erasures": { PERIOD_MS: [], PERIODS_MAX: [2] },
  "state-machine/state/graph-registry": { PAGE_IDS: [1, 2] },
  "state-machine/state/operation-order": { BATCH_ENTRIES_MAX: [2] },
  "state-machine/state/read-snapshot": { MEMORY_CHARACTERS_MAX: [0, 3_000] },
  "state-machine/state/ring-log": { BUCKET_ENTRIES: [2, 4, 8] },
  "state-machine/state/statement-bytes": { CHANGED_STATEMENT_BYTES: [5_000, 20_000] },
  "state-machine/state/task-lifecycle": { ATTEMPTS_MAX: [4], LOSSES_MAX: [2] },
};

/** Each constant's usual value and a setter, which its file registers when it loads. */
export const adjustable = new Map<
  string,
  { readonly usual: number; readonly set: (value: number) => void }
>();

/** Rewrites a source file so that its listed constants are adjustable. Throws if one no longer exists. */
export function withAdjustableConstants(url: string, source: string): string {
  const [, file = ""] = /\/src\/((?:config|replica|state-machine)\/.*)\.ts$/.exec(url) ?? [];
  const names = Object.keys(SMALL_VALUES[file] ?? {});
  if (names.length === 0) return source;
  let text = `${source}\nimport { adjustable } from ${JSON.stringify(import.meta.url)};\n`;
  for (const name of names) {
    // An imported constant is adjusted only within this file.
    text = text.replace(
      new RegExp(`import { ${name} } (from .*;)`),
      `import { ${name} as usual } $1 const ${name} = usual;`,
    );
    if (!text.includes(`const ${name} =`)) throw new Error(`${file} has no constant ${name}`);
    text = text.replace(`const ${name} =`, `let ${name} =`);
    text += `adjustable.set("${file} ${name}", { usual: ${name}, set: (value) => { ${name} = value; } });\n`;
  }
  return text;
}

/**
 * Sets every adjustable constant for one run.
 *
 * @param odds The probability that a constant receives one of its small values.
 * @param planned Values for the constants that depend on each other or on the cluster's settings.
 */
export function chooseConstants(
  random: Random,
  odds: number,
  planned: Readonly<Record<string, number>>,
): void {
  for (const [file, constants] of Object.entries(SMALL_VALUES))
    for (const [name, values] of Object.entries(constants)) {
      const constant = adjustable.get(`${file} ${name}`);
      if (constant === undefined) throw new Error(`${file} hasn't been loaded`);
      const small = random.chance(odds) ? random.pick(values) : undefined;
      constant.set((values.length === 0 ? planned[name] : small) ?? constant.usual);
    }
}
