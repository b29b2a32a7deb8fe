// Decides when a Groth16 key switches to derived points (groth16/derivation.ts), and obtains them in the background.
//
// Every proof counts what its quotient would cost on the domain. A key switches only if that saves at least a tenth of a proof, and only once
// the savings so far have reached the cost of obtaining the points (the ski-rental rule). Reading them from the disk is so cheap that one
// proof usually justifies it. Deriving them takes a thread of the lowest priority, which no proof waits for.
//
// The counts depend on witnesses, so they stay in memory and are never logged.

import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import type { DerivedStore } from "../../artifacts/derived-store.ts";
import type { Machine } from "../../machine/admission-control.ts";
import { ADDRESS_LIMIT } from "../../machine/address-space.ts";
import type { MsmSize } from "../common/costs.ts";
import type { Bases } from "../common/msm.ts";
import type { DerivationSource } from "../groth16/derivation.ts";
import { derivationCosts, proofAdditions } from "../groth16/domain-costs.ts";
import type { DerivedBases, DomainSizes, Groth16Key } from "../groth16/key.ts";
import { DamagedFile, DERIVED_FORMAT, encodeDerived, readDerived } from "./derived-file.ts";
import { collectEverywhere } from "../../machine/garbage-collection.ts";
import { type Request, START_ADDITIONS, startHelper } from "./helpers.ts";

const GAIN_MIN = 0.1;
/** The weight of the latest proof in the moving average of a key's sizes. */
const LATEST_WEIGHT = 1 / 8;
/** The thread of a derivation has a heap and WebAssembly memory of its own. */
const THREAD_BYTES = 80e6;
/**
 * Each eviction multiplies the savings that the next read requires by this, so that a key doesn't keep switching back and forth. That is
 * undone step by step while the points stay in use.
 */
const BACKOFF = 4;

export interface SwitchOptions {
  readonly store?: DerivedStore | undefined;
  /** Admits the proofs that snarkjs repeats, for example after a wrong witness. Their memory must not cost a derivation. */
  readonly fallbacks?: Pick<Machine, "bytes_beside_fallback" | "protect"> | undefined;
  readonly onSwitch?: (circuit: string, source: "derived" | "cached") => void;
  /** A proof with derived points was invalid, although the same proof succeeded without them. */
  readonly onBadPoints?: (circuit: string) => void;
}

/** What a proof has counted. */
export interface Counts {
  readonly circuit: string;
  readonly msm_sizes: readonly MsmSize[];
  readonly domain_sizes: DomainSizes;
}

/** What the switches need from the cache of loaded keys. */
export interface KeyHolder {
  /** Returns the memory that the derived points of a key may take. */
  roomForPoints(path: string): number;
  /** Returns the memory that a derivation may take while it runs. */
  roomForDerivation(path: string): number;
  /** Gives a loaded key its derived points, or takes them away. */
  setDerived(path: string, derived: DerivedBases | undefined): void;
}

interface Tally {
  sizes: DomainSizes;
  /** The additions that derived points have saved, or would have saved, since the latest switch, change of patience or attempt to derive them. */
  savings: number;
  /** The savings must reach this many times the cost of reading the points. */
  patience: number;
  /** Where the key's points came from, if it has any. */
  source?: "derived" | "cached" | undefined;
}

interface Job {
  readonly abort: AbortController;
  bytes: number;
  derives: boolean;
}

/** Leaves out all precomputed points, which a long derivation would otherwise keep in memory after their eviction. */
function sourceOf({ header, terms, rows, bases }: Groth16Key): DerivationSource {
  const plain = (points: Bases): Bases => ({ ...points, precomputation: undefined });
  return { header, terms, rows, bases: { C: plain(bases.C), H: plain(bases.H) } };
}

export class Switches {
  readonly #keys: KeyHolder;
  readonly #options: SwitchOptions;
  readonly #tallies = new Map<string, Tally>();
  readonly #jobs = new Map<string, Job>();
  /** The keys for which this process has derived bad points. Deriving them again would give the same result. */
  readonly #barred = new Set<string>();
  /** Resolves when the thread of the latest derivation has exited. */
  #exit: Promise<unknown> = Promise.resolve();

  constructor(keys: KeyHolder, options: SwitchOptions) {
    this.#keys = keys;
    this.#options = options;
  }

  /** Returns the memory of the points that are being derived, or of those that are being read. */
  bytesOf(kind: "derivation" | "reads"): number {
    const jobs = [...this.#jobs.values()].filter(({ derives }) => derives === (kind === "derivation"));
    return jobs.reduce((sum, { bytes, abort }) => sum + (abort.signal.aborted ? 0 : bytes), 0);
  }

  /** Whether evicting this key or its points would waste a derivation, because that is still running or has left no file. */
  isCostly(path: string): boolean {
    const job = this.#jobs.get(path);
    if (job?.derives) return !job.abort.signal.aborted;
    // Any pool that shares the cache can delete the file at any time.
    return this.#tallies.get(path)?.source !== undefined && !existsSync(this.#fileOf(path) ?? "");
  }

  /** Returns the sizes for which the next proof on the domain should plan its MSMs. */
  sizesOf(path: string): DomainSizes | undefined {
    return this.#tallies.get(path)?.sizes;
  }

  /** Call this after each valid proof with a loaded key. */
  count(path: string, key: Groth16Key, { circuit, msm_sizes, domain_sizes }: Counts): void {
    const tally = this.#tallies.get(path) ?? { sizes: domain_sizes, savings: 0, patience: 1 };
    this.#tallies.set(path, tally);
    const averaged = (msm: keyof DomainSizes) =>
      tally.sizes[msm] + LATEST_WEIGHT * (domain_sizes[msm] - tally.sizes[msm]);
    tally.sizes = { U: averaged("U"), Q: averaged("Q") };
    const { on_coset, on_domain } = proofAdditions(key, msm_sizes, tally.sizes);
    if (key.bases.U !== undefined) {
      tally.savings += on_coset - on_domain;
      if (tally.savings >= BACKOFF * tally.patience * derivationCosts(key).read.additions)
        Object.assign(tally, { savings: 0, patience: Math.max(1, tally.patience / BACKOFF) });
      // The witnesses can change so much that the derived points no longer pay.
      if (on_domain > on_coset) this.evict(path);
      return;
    }
    if (on_domain > (1 - GAIN_MIN) * on_coset || this.#barred.has(path)) return;
    tally.savings += on_coset - on_domain;
    if (!this.#jobs.has(path)) void this.#obtain(path, sourceOf(key), tally, circuit);
  }

  /** Drops a key's derived points from memory. */
  evict(path: string): void {
    const tally = this.#tallies.get(path);
    if (tally?.source === undefined) return;
    tally.source = undefined;
    tally.savings = 0;
    tally.patience *= BACKOFF;
    this.#keys.setDerived(path, undefined);
  }

  /** Drops a key's derived points from memory and from the disk, because they have spoiled a proof. */
  async discard(path: string, circuit: string): Promise<void> {
    if (this.#tallies.get(path)?.source === "derived") this.#barred.add(path);
    this.evict(path);
    this.#options.onBadPoints?.(circuit);
    // This job keeps the next proof from reading the file again.
    this.#jobs.set(path, { abort: new AbortController(), bytes: 0, derives: false });
    await this.#removeFile(path);
    this.#jobs.delete(path);
  }

  /** Stops reading and deriving points, to free their memory. */
  stop(): void {
    for (const { abort } of this.#jobs.values()) abort.abort();
  }

  /** Call this when a key is evicted from memory. */
  forget(path: string): void {
    this.#jobs.get(path)?.abort.abort();
    this.#tallies.delete(path);
  }

  async close(): Promise<void> {
    this.stop();
    await this.#exit;
  }

  #fileOf(path: string): string | undefined {
    return this.#options.store?.pathFor(path, DERIVED_FORMAT);
  }

  async #removeFile(path: string): Promise<void> {
    const file = this.#fileOf(path);
    if (file !== undefined) await rm(file, { force: true }).catch(() => {});
  }

  /** Reads a key's points or derives them, if the savings and the spare memory allow it. A failure only costs time. */
  async #obtain(path: string, source: DerivationSource, tally: Tally, circuit: string): Promise<void> {
    const { read, derive } = derivationCosts(source);
    const is_due = tally.savings >= Math.min(tally.patience * read.additions, derive.additions);
    if (!is_due || read.bytes > this.#keys.roomForPoints(path)) return;
    const job: Job = { abort: new AbortController(), bytes: read.bytes, derives: false };
    const { signal } = job.abort;
    this.#jobs.set(path, job);
    // Another pool on this machine can write the file at any time, so each proof looks for it until this pool's own derivation starts.
    let derived = await this.#read(path, { ...read, ...source.rows }, tally, signal);
    job.bytes = 0;
    const bytes = derive.bytes + THREAD_BYTES;
    const pays = tally.savings >= START_ADDITIONS + derive.additions;
    if (derived === undefined && pays && !signal.aborted && this.#mayDerive(path, bytes)) {
      Object.assign(job, { bytes, derives: true });
      // A failed attempt is repeated only after further proofs have justified its cost again.
      tally.savings = 0;
      derived = await this.#derive(source, signal);
      if (derived !== undefined) await this.#save(path, derived);
    }
    this.#jobs.delete(path);
    if (signal.aborted) collectEverywhere();
    if (derived === undefined || signal.aborted) return;
    tally.savings = 0;
    tally.source = job.derives ? "derived" : "cached";
    this.#keys.setDerived(path, derived);
    this.#options.onSwitch?.(circuit, tally.source);
  }

  /** Under a limit on virtual memory, the addresses for another thread are already promised to the proofs (address-space.ts). */
  #mayDerive(path: string, bytes: number): boolean {
    const is_free = ![...this.#jobs.values()].some(({ derives }) => derives);
    return is_free && ADDRESS_LIMIT === undefined && bytes <= this.#keys.roomForDerivation(path);
  }

  async #read(
    path: string,
    expected: Parameters<typeof readDerived>[1],
    tally: Tally,
    signal: AbortSignal,
  ): Promise<DerivedBases | undefined> {
    const file = this.#fileOf(path);
    try {
      return file === undefined ? undefined : await readDerived(file, expected, signal);
    } catch (error) {
      if (Object(error).code === "ENOENT") return undefined;
      if (error instanceof DamagedFile) await this.#removeFile(path);
      tally.patience *= BACKOFF;
      collectEverywhere();
      return undefined;
    }
  }

  async #save(path: string, derived: DerivedBases): Promise<void> {
    const file = this.#fileOf(path);
    if (file === undefined) return;
    const { bytes, content } = encodeDerived(file, derived);
    await this.#options.store?.save(file, bytes, content);
  }

  /** Derives the points in a new thread, and resolves when that has exited. */
  async #derive(source: DerivationSource, signal: AbortSignal): Promise<DerivedBases | undefined> {
    const helper = startHelper()?.on("error", () => {});
    if (helper === undefined) return undefined;
    let derived: DerivedBases | undefined;
    helper.once("message", (points: DerivedBases) => {
      derived = points;
      void helper.terminate();
    });
    signal.addEventListener("abort", () => void helper.terminate());
    helper.postMessage({ type: "derive", source } satisfies Request);
    this.#exit = new Promise((resolve) => helper.once("exit", resolve));
    await this.#exit;
    return derived;
  }
}
