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
export type KeyReport =
  /** `loaded` is set if the thread had to load the key. */
  | { readonly type: "used"; readonly loaded: LoadedKey | undefined; readonly loads: Loads }
  /** snarkjs has made a valid proof after the built-in prover had failed. */
  | { readonly type: "faulty" };

interface Entry {
  key: LoadedKey;
  /** The additions that a table would have saved so far. */
  readonly savings: Map<SumName, number>;
}

const total = (numbers: readonly number[]): number => numbers.reduce((sum, number) => sum + number, 0);

function withTables(key: LoadedKey, tableOf: (sum: SumName) => Table | undefined): LoadedKey {
  const bases = { ...key.bases };
  for (const sum of SUMS) bases[sum] = { ...bases[sum], table: tableOf(sum) };
  return { ...key, bases };
}

/** Keys are known by their paths. Those of registered circuits contain their hashes. */
export class KeptKeys {
  /** The least recently used key comes first. */
  readonly #entries = new Map<string, Entry>();
  /** Has a path once for each running proof. */
  readonly #in_use: string[] = [];
  readonly #faulty = new Set<string>();
  readonly #spareBytes: () => number;
  #building: { readonly helper: Worker; readonly bytes: number } | undefined;

  /** @param spareBytes returns the memory that no running proof has reserved */
  constructor(spareBytes: () => number) {
    this.#spareBytes = spareBytes;
  }

  /** Call it before each job of a thread, whose memory may have to come from idle keys, and `end` after it. */
  begin(path: string): { readonly key: LoadedKey | undefined } | undefined {
    this.#in_use.push(path);
    for (const [other, entry] of this.#entries) {
      if (this.#room() >= 0) break;
      if (!this.#in_use.includes(other)) this.forget(other);
      else if (this.#bytesOf(other, entry) > 0)
        this.#keep(
          other,
          withTables(entry.key, () => undefined),
        );
    }
    if (this.#room() < 0) void this.#building?.helper.terminate();
    return this.#faulty.has(path) ? undefined : { key: this.#entries.get(path)?.key };
  }

  end(path: string, report: KeyReport | undefined): void {
    if (report?.type === "faulty") {
      this.#faulty.add(path);
      this.forget(path);
    } else if (report !== undefined && !this.#faulty.has(path)) {
      if (report.loaded !== undefined) this.#keep(path, this.#entries.get(path)?.key ?? report.loaded);
      this.#count(path, report.loads);
    }
    this.#in_use.splice(this.#in_use.indexOf(path), 1);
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

  /** The memory of a key that no reservation covers. */
  #bytesOf(path: string, { key }: Entry): number {
    const bases = Object.values(key.bases);
    const tables = bases.flatMap(({ table }) => table?.points ?? []);
    const own = this.#in_use.includes(path)
      ? []
      : [key.terms, ...bases.flatMap((b) => [b.points, b.indexes])];
    return total([...tables, ...own].map(({ byteLength }) => byteLength));
  }

  #room(): number {
    const kept = total([...this.#entries].map(([path, entry]) => this.#bytesOf(path, entry)));
    return Math.max(0, this.#spareBytes()) / 2 - kept - (this.#building?.bytes ?? 0);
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
