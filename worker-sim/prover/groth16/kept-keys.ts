// The loaded keys of a pool, in its main thread. All threads share them, so a cancelled proof loses none.
//
// The memory of a running proof, with its key, was reserved before it began. Idle keys and tables get half of what such reservations
// leave. A table is built once it would have saved as much work as it costs, so it never more than doubles the work that it saves
// or wastes. A thread of the lowest priority builds it, and no proof waits for that.

import { once } from "node:events";
import type { Worker } from "node:worker_threads";
import { additions, bestWidth, type Loads, SUMS, type SumName, tableAdditions, windowsOf } from "./costs.ts";
import { collectEverywhere } from "./garbage.ts";
import { type Request, startHelper } from "./helpers.ts";
import type { LoadedKey } from "./key.ts";
import type { Table } from "./sums.ts";

/** Larger tables save little, because their buckets no longer fit the processor's cache. */
const TABLE_BYTES_MAX = 256e6;
/** The start of a thread takes as long as so many additions. */
const START_ADDITIONS = 500_000;

/** What a thread has learnt about a key in one proof. */
export interface KeyReport {
  /** Set if the thread had to load the key. */
  readonly loaded: LoadedKey | undefined;
  readonly loads: Loads;
}

/** One running job of a thread. */
export interface KeyUse {
  /** Undefined if the job must not use the built-in prover. */
  readonly path: string | undefined;
  /** Set if the key was loaded. */
  key?: LoadedKey | undefined;
}

interface Entry {
  key: LoadedKey;
  /** The additions that a table would have saved so far. */
  readonly savings: Map<SumName, number>;
}

const bytesOf = (arrays: Iterable<ArrayBufferView>): number =>
  [...arrays].reduce((sum, { byteLength }) => sum + byteLength, 0);

const arraysOf = ({ terms, bases }: LoadedKey): ArrayBufferView[] => [
  terms,
  ...SUMS.flatMap((sum) => [bases[sum].points, bases[sum].indexes]),
];

const tablesOf = (key: LoadedKey | undefined): Float64Array[] =>
  SUMS.flatMap((sum) => key?.bases[sum].table?.points ?? []);

function withTables(key: LoadedKey, tableOf?: (sum: SumName) => Table | undefined): LoadedKey {
  const bases = { ...key.bases };
  for (const sum of SUMS) bases[sum] = { ...bases[sum], table: tableOf?.(sum) };
  return { ...key, bases };
}

/** Keys are known by their paths. Those of registered circuits contain their hashes. */
export class KeptKeys {
  /** The least recently used key comes first. */
  readonly #entries = new Map<string, Entry>();
  readonly #uses = new Set<KeyUse>();
  readonly #spareBytes: () => number;
  #building: { readonly helper: Worker; readonly bytes: number } | undefined;

  /** @param spareBytes returns the memory that no running proof has reserved */
  constructor(spareBytes: () => number) {
    this.#spareBytes = spareBytes;
  }

  /** Whether running proofs read tables whose memory another proof has reserved since. No job may begin until they have ended. */
  get is_overdrawn(): boolean {
    return this.#tableBytes() > Math.max(0, this.#spareBytes());
  }

  /** Call it before each job of a thread, whose memory may have to come from idle keys, and `end` after it. */
  begin(path: string | undefined): KeyUse {
    const use: KeyUse = { path };
    this.#uses.add(use);
    for (const [other, { key }] of this.#entries) {
      if (this.#room() >= 0) break;
      if (!this.#isInUse(other)) this.forget(other);
      else if (tablesOf(key).length > 0) this.#keep(other, withTables(key));
    }
    if (this.#room() < 0) void this.#building?.helper.terminate();
    if (path !== undefined) use.key = this.#entries.get(path)?.key;
    return use;
  }

  end(use: KeyUse, report: KeyReport | undefined): void {
    const { path = "", key } = use;
    if (report?.loaded !== undefined) this.#keep(path, this.#entries.get(path)?.key ?? report.loaded);
    if (report !== undefined) this.#count(path, report.loads);
    this.#uses.delete(use);
    // The key was dropped or changed during the proof.
    if (key !== undefined && key !== this.#entries.get(path)?.key) collectEverywhere();
  }

  forget(path: string): void {
    if (this.#entries.delete(path)) collectEverywhere();
  }

  async close(): Promise<void> {
    this.#entries.clear();
    await this.#building?.helper.terminate();
  }

  #keep(path: string, key: LoadedKey): void {
    if (this.#entries.has(path)) collectEverywhere();
    this.#entries.set(path, { key, savings: new Map() });
  }

  #isInUse(path: string): boolean {
    return [...this.#uses].some((use) => use.path === path);
  }

  /** The tables that running proofs read, and those of `keys`. A dropped table stays in memory while it is read. */
  #tableBytes(keys: readonly LoadedKey[] = []): number {
    return bytesOf(new Set([...keys, ...Array.from(this.#uses, ({ key }) => key)].flatMap(tablesOf)));
  }

  /** A reservation covers the key of its proof, but not its tables. */
  #room(): number {
    const idle = [...this.#entries].flatMap(([path, { key }]) => (this.#isInUse(path) ? [] : arraysOf(key)));
    const tables = this.#tableBytes(Array.from(this.#entries.values(), ({ key }) => key));
    return Math.max(0, this.#spareBytes()) / 2 - bytesOf(idle) - tables - (this.#building?.bytes ?? 0);
  }

  #count(path: string, loads: Loads): void {
    const entry = this.#entries.get(path);
    if (entry === undefined) return;
    this.#entries.delete(path);
    this.#entries.set(path, entry);
    for (const sum of SUMS) {
      const [bases, load] = [entry.key.bases[sum], loads[sum]];
      const width = bestWidth(load, true);
      const saved = additions(load, bestWidth(load, false), false) - additions(load, width, true);
      const savings = (entry.savings.get(sum) ?? 0) + saved;
      entry.savings.set(sum, savings);
      const bytes = windowsOf(width) * bases.points.byteLength;
      const pays =
        bases.table === undefined && savings >= START_ADDITIONS + tableAdditions(bases.indexes.length);
      if (pays && this.#building === undefined && bytes <= Math.min(TABLE_BYTES_MAX, this.#room()))
        void this.#build(entry, sum, width, bytes);
    }
  }

  /** A table that could not be built has to earn another try. */
  async #build(entry: Entry, sum: SumName, width: number, bytes: number): Promise<void> {
    entry.savings.delete(sum);
    const helper = startHelper()?.on("error", () => {});
    if (helper === undefined) return;
    this.#building = { helper, bytes };
    helper.once("message", (table: Table) => {
      entry.key = withTables(entry.key, (name) => (name === sum ? table : entry.key.bases[name].table));
      void helper.terminate();
    });
    helper.postMessage({ type: "table", bases: entry.key.bases[sum], width } satisfies Request);
    await once(helper, "exit").catch(() => {});
    this.#building = undefined;
    if (![...this.#entries.values()].includes(entry)) collectEverywhere();
  }
}
