// The cache of loaded proving keys, in the pool's main thread. All threads share one copy of a key, and concurrent proofs share one
// load. A cancelled proof leaves its key loaded.
//
// Each running proof has reserved memory, which covers its key (pool/machine.ts). Idle keys and precomputed MSM points may take half of the
// unreserved memory, and are evicted in LRU order. An MSM's points are precomputed once that would have saved as much work as it costs (the
// ski-rental rule). A thread of the lowest priority computes them, and no proof waits for that.

import { EventEmitter, once } from "node:events";
import type { Worker } from "node:worker_threads";
import { additions, bestWidth, type MsmSize, precomputationAdditions, windowsOf } from "../common/costs.ts";
import type { Bases, Precomputation } from "../common/msm.ts";
import { collectEverywhere } from "./garbage.ts";
import { type Request, startHelper } from "./helpers.ts";
import type { LoadedKey } from "./protocols.ts";

/** Larger precomputations save little, because their buckets no longer fit the processor's cache. */
const PRECOMPUTATION_BYTES_MAX = 256e6;
/** Starting the thread for a precomputation takes as long as this many point additions. */
const START_ADDITIONS = 500_000;

/** A running job's use of a proving key, which keeps that key from being evicted. */
export interface KeyUse {
  /** The path of the zkey file, or undefined if the job does not use the built-in prover. */
  readonly path: string | undefined;
  /** The loaded key, once `KeptKeys.load` has returned it. */
  key?: LoadedKey | undefined;
}

interface Entry {
  key: LoadedKey;
  /** For each set of points, the additions that precomputed points would have saved in this key's proofs so far. */
  readonly savings: Map<string, number>;
}

const bytesOf = (arrays: Iterable<ArrayBufferView | SharedArrayBuffer>): number =>
  [...arrays].reduce((sum, { byteLength }) => sum + byteLength, 0);

const basesOf = (key: LoadedKey | undefined): Readonly<Record<string, Bases>> => key?.bases ?? {};

const arraysOf = ({ header: _, bases, ...arrays }: LoadedKey): (ArrayBufferView | SharedArrayBuffer)[] => [
  ...Object.values(arrays).flat(),
  ...Object.values(bases).flatMap(({ points, indexes }) => [points, indexes]),
];

const precomputedPointsOf = (key: LoadedKey | undefined): Float64Array[] =>
  Object.values(basesOf(key)).flatMap(({ precomputation }) => precomputation?.points ?? []);

function withPrecomputations(
  key: LoadedKey,
  precomputationOf?: (name: string, bases: Bases) => Precomputation | undefined,
): LoadedKey {
  const changed = Object.entries(basesOf(key)).map(([name, bases]) => [
    name,
    { ...bases, precomputation: precomputationOf?.(name, bases) },
  ]);
  return { ...key, bases: Object.fromEntries(changed) };
}

/** Caches proving keys by their file paths. The path of a registered circuit's key contains its hash, so a changed key has a new path. */
export class KeptKeys {
  /** The least recently used key comes first. */
  readonly #entries = new Map<string, Entry>();
  readonly #uses = new Set<KeyUse>();
  /** The paths of the keys that are being loaded. */
  readonly #loading = new Set<string>();
  readonly #events = new EventEmitter().setMaxListeners(0);
  readonly #spareBytes: () => number;
  #building: { readonly helper: Worker; readonly bytes: number } | undefined;

  /** @param spareBytes returns the memory that no running proof has reserved */
  constructor(spareBytes: () => number) {
    this.#spareBytes = spareBytes;
  }

  /**
   * Call this before each job of a proving thread, and `end` after the job. The job's memory reservation leaves less room for the cache, so
   * this evicts idle keys and precomputed points until the cache fits again.
   */
  async begin(path: string | undefined, signal?: AbortSignal): Promise<KeyUse> {
    // Precomputed points cannot be freed while a running proof reads them. So the new job waits while those points exceed the unreserved
    // memory.
    while (this.#precomputedBytes() > Math.max(0, this.#spareBytes()))
      await once(this.#events, "change", { signal });
    const use: KeyUse = { path };
    this.#uses.add(use);
    for (const [other, { key }] of this.#entries) {
      if (this.#room() >= 0) break;
      if (!this.#isInUse(other)) this.forget(other);
      else if (precomputedPointsOf(key).length > 0) this.#keep(other, withPrecomputations(key));
    }
    if (this.#room() < 0) void this.#building?.helper.terminate();
    return use;
  }

  /**
   * Returns the key at `use.path` from the cache, or loads it with `read`. Only one caller at a time reads a key, and the others wait for
   * it. If that read fails or is cancelled, the next caller tries.
   */
  async load(
    use: KeyUse,
    read: () => Promise<LoadedKey | undefined>,
    signal?: AbortSignal,
  ): Promise<LoadedKey | undefined> {
    const { path = "" } = use;
    while (this.#loading.has(path)) await once(this.#events, "change", { signal });
    use.key = this.#entries.get(path)?.key;
    if (use.key !== undefined) return use.key;
    this.#loading.add(path);
    try {
      use.key = await read();
      if (use.key !== undefined) this.#keep(path, use.key);
      return use.key;
    } finally {
      this.#loading.delete(path);
      this.#events.emit("change");
    }
  }

  /**
   * Marks a key as recently used after a proof, and adds up the work that precomputed points would have saved in each of its MSMs. It
   * starts a precomputation once those savings reach its cost, if the points fit into memory and no other precomputation is running.
   */
  count(path: string, msm_sizes: readonly MsmSize[]): void {
    const entry = this.#entries.get(path);
    if (entry === undefined) return;
    this.#entries.delete(path);
    this.#entries.set(path, entry);
    for (const [msm, size] of msm_sizes) {
      const bases = basesOf(entry.key)[msm];
      if (bases === undefined) throw new Error(`the key has no points ${msm}`);
      const width = bestWidth(size, true);
      const saved = additions(size, bestWidth(size, false), false) - additions(size, width, true);
      const savings = (entry.savings.get(msm) ?? 0) + saved;
      entry.savings.set(msm, savings);
      const bytes = windowsOf(width) * bases.points.byteLength;
      const pays =
        bases.precomputation === undefined &&
        savings >= START_ADDITIONS + precomputationAdditions(bases.indexes.length);
      if (pays && this.#building === undefined && bytes <= Math.min(PRECOMPUTATION_BYTES_MAX, this.#room()))
        void this.#build(entry, msm, bases, width, bytes);
    }
  }

  end(use: KeyUse): void {
    const { path = "", key } = use;
    this.#uses.delete(use);
    // The cached key's precomputed points changed during the proof. All threads collect their garbage to free the version that the proof
    // used.
    if (key !== undefined && key !== this.#entries.get(path)?.key) collectEverywhere();
    this.#events.emit("change");
  }

  /** Evicts a key, unless a running job uses it. Such a key stays in memory anyway, so the next proof would load a second copy. */
  forget(path: string): void {
    if (!this.#isInUse(path) && this.#entries.delete(path)) collectEverywhere();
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

  /**
   * Returns the bytes of the precomputed points that belong to `keys` or that running proofs read. The latter count even after their
   * eviction, because they stay in memory until those proofs end.
   */
  #precomputedBytes(keys: readonly LoadedKey[] = []): number {
    return bytesOf(
      new Set([...keys, ...Array.from(this.#uses, ({ key }) => key)].flatMap(precomputedPointsOf)),
    );
  }

  /**
   * Returns the bytes by which the cache may still grow, or a negative number if it is too large. Its budget is half of the memory that no
   * proof has reserved. Keys in use do not count, because the reservations of their proofs cover them, but all precomputed points do.
   */
  #room(): number {
    const idle = [...this.#entries].flatMap(([path, { key }]) => (this.#isInUse(path) ? [] : arraysOf(key)));
    const precomputed = this.#precomputedBytes(Array.from(this.#entries.values(), ({ key }) => key));
    return Math.max(0, this.#spareBytes()) / 2 - bytesOf(idle) - precomputed - (this.#building?.bytes ?? 0);
  }

  /**
   * Precomputes the points of one MSM in a new thread. It first resets the MSM's recorded savings, so that a failed attempt is repeated
   * only after further proofs have justified its cost again.
   */
  async #build(entry: Entry, msm: string, bases: Bases, width: number, bytes: number): Promise<void> {
    entry.savings.delete(msm);
    const helper = startHelper()?.on("error", () => {});
    if (helper === undefined) return;
    this.#building = { helper, bytes };
    helper.once("message", (precomputation: Precomputation) => {
      entry.key = withPrecomputations(entry.key, (name, old) =>
        name === msm ? precomputation : old.precomputation,
      );
      // The points now count as part of their key, and must not count twice until the thread has exited.
      this.#building = { helper, bytes: 0 };
      void helper.terminate();
    });
    helper.postMessage({ type: "precompute", bases, width } satisfies Request);
    await once(helper, "exit").catch(() => {});
    this.#building = undefined;
    if (![...this.#entries.values()].includes(entry)) collectEverywhere();
  }
}
