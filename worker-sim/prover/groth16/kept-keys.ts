// The cache of loaded proving keys, in the pool's main thread. All threads share one copy of a key, and concurrent proofs share one
// load. A cancelled proof leaves its key loaded.
//
// A key that is in use is covered by the reservations of its proofs (pool/machine.ts). Idle keys and precomputed points may take
// half of the unreserved memory, and are evicted in LRU order. A precomputation is made once it would have saved as much work as it costs
// (the ski-rental rule). A thread of the lowest priority builds it, and no proof waits for that.

import { EventEmitter, once } from "node:events";
import type { Worker } from "node:worker_threads";
import {
  additions,
  bestWidth,
  MSMS,
  type MsmName,
  type MsmSizes,
  precomputationAdditions,
  windowsOf,
} from "./costs.ts";
import { collectEverywhere } from "./garbage.ts";
import { type Request, startHelper } from "./helpers.ts";
import type { LoadedKey } from "./key.ts";
import type { Precomputation } from "./msm.ts";

/** Larger precomputations save little, because their buckets no longer fit the processor's cache. */
const PRECOMPUTATION_BYTES_MAX = 256e6;
/** The start of a thread takes as long as this many additions. */
const START_ADDITIONS = 500_000;

/** One running job of a thread. */
export interface KeyUse {
  /** Undefined if the job must not use the built-in prover. */
  readonly path: string | undefined;
  /** Set by `load`. */
  key?: LoadedKey | undefined;
}

interface Entry {
  key: LoadedKey;
  /** The additions that a precomputation would have saved so far. */
  readonly savings: Map<MsmName, number>;
}

const bytesOf = (arrays: Iterable<ArrayBufferView | SharedArrayBuffer>): number =>
  [...arrays].reduce((sum, { byteLength }) => sum + byteLength, 0);

const arraysOf = ({ terms, bases }: LoadedKey): (ArrayBufferView | SharedArrayBuffer)[] => [
  terms,
  ...MSMS.flatMap((msm) => [bases[msm].points, bases[msm].indexes]),
];

const precomputedPointsOf = (key: LoadedKey | undefined): Float64Array[] =>
  MSMS.flatMap((msm) => key?.bases[msm].precomputation?.points ?? []);

function withPrecomputations(
  key: LoadedKey,
  precomputationOf?: (msm: MsmName) => Precomputation | undefined,
): LoadedKey {
  const bases = { ...key.bases };
  for (const msm of MSMS) bases[msm] = { ...bases[msm], precomputation: precomputationOf?.(msm) };
  return { ...key, bases };
}

/** Keys are known by their paths. Those of registered circuits contain their hashes. */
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

  /** Call it before each job of a thread, and `end` after it. It evicts idle keys and precomputations whose memory the job has reserved. */
  async begin(path: string | undefined, signal?: AbortSignal): Promise<KeyUse> {
    // A precomputation cannot be freed while a running proof reads it.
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

  /** Returns the key of this use. One caller at a time reads a missing key. If it fails or is cancelled, the next one tries. */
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

  /** Records the MSM sizes of a finished proof, and starts a precomputation that they justify. */
  count(path: string, msm_sizes: MsmSizes): void {
    const entry = this.#entries.get(path);
    if (entry === undefined) return;
    this.#entries.delete(path);
    this.#entries.set(path, entry);
    for (const msm of MSMS) {
      const [bases, size] = [entry.key.bases[msm], msm_sizes[msm]];
      const width = bestWidth(size, true);
      const saved = additions(size, bestWidth(size, false), false) - additions(size, width, true);
      const savings = (entry.savings.get(msm) ?? 0) + saved;
      entry.savings.set(msm, savings);
      const bytes = windowsOf(width) * bases.points.byteLength;
      const pays =
        bases.precomputation === undefined &&
        savings >= START_ADDITIONS + precomputationAdditions(bases.indexes.length);
      if (pays && this.#building === undefined && bytes <= Math.min(PRECOMPUTATION_BYTES_MAX, this.#room()))
        void this.#build(entry, msm, width, bytes);
    }
  }

  end(use: KeyUse): void {
    const { path = "", key } = use;
    this.#uses.delete(use);
    // The key's precomputations were dropped or changed during the proof.
    if (key !== undefined && key !== this.#entries.get(path)?.key) collectEverywhere();
    this.#events.emit("change");
  }

  /** A key that is in use stays, because a further proof would otherwise load a second copy. */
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

  /** The precomputations that running proofs read, and those of `keys`. A dropped precomputation stays in memory while it is read. */
  #precomputedBytes(keys: readonly LoadedKey[] = []): number {
    return bytesOf(
      new Set([...keys, ...Array.from(this.#uses, ({ key }) => key)].flatMap(precomputedPointsOf)),
    );
  }

  /** A reservation covers the key of its proof, but not its precomputations. */
  #room(): number {
    const idle = [...this.#entries].flatMap(([path, { key }]) => (this.#isInUse(path) ? [] : arraysOf(key)));
    const precomputed = this.#precomputedBytes(Array.from(this.#entries.values(), ({ key }) => key));
    return Math.max(0, this.#spareBytes()) / 2 - bytesOf(idle) - precomputed - (this.#building?.bytes ?? 0);
  }

  /** After a failed build, the savings are counted from zero again. */
  async #build(entry: Entry, msm: MsmName, width: number, bytes: number): Promise<void> {
    entry.savings.delete(msm);
    const helper = startHelper()?.on("error", () => {});
    if (helper === undefined) return;
    this.#building = { helper, bytes };
    helper.once("message", (precomputation: Precomputation) => {
      entry.key = withPrecomputations(entry.key, (name) =>
        name === msm ? precomputation : entry.key.bases[name].precomputation,
      );
      void helper.terminate();
    });
    helper.postMessage({ type: "precompute", bases: entry.key.bases[msm], width } satisfies Request);
    await once(helper, "exit").catch(() => {});
    this.#building = undefined;
    if (![...this.#entries.values()].includes(entry)) collectEverywhere();
  }
}
