/**
 * Divides a pool's disk space among its attempts.
 *
 * For each proof, we reserve as much space as recent proofs of the same circuit have used. Downloads leave
 * that space free. If a proof still doesn't have enough, we evict prefetched tasks to delete their inputs.
 */
import { sep } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { evictToFit } from "./eviction.ts";
import { bytesIn, freeBytes } from "./file-system.ts";

const RECENT_PROOFS = 10;
/**
 * The intervals at which we measure a running proof's directory. Measuring only at the end would miss
 * temporary files.
 */
const MEASURE_MS = { first: 50, max: 2_000, growth: 1.1 };
const WAIT_MS = 50;
/** A proof starts without waiting for the disk to be measured if it had this much to spare this recently. */
const AMPLE = { bytes: 1e9, ms: 500 };
/**
 * If a proof fails with fewer than this many bytes free, we assume that it failed because the disk was full.
 */
const FULL_BYTES = 1e6;
const FULL_DISK = /no space left|quota exceeded|ENOSPC/i;

/** Whether a prover reported a full disk, and the disk that contains `directory` really is full. */
export async function isFullAfter(stderr: string, directory: string): Promise<boolean> {
  return FULL_DISK.test(stderr) && (await freeBytes(directory)) < FULL_BYTES;
}

/** The task that is using a workspace. */
export interface Occupant {
  readonly circuit: string;
  /** Whether the task takes precedence over tasks that arrived earlier. */
  readonly is_urgent: boolean;
  /** Returns the task to the cluster, which also causes its local files to be deleted. */
  giveUp(): void;
}

/** Tracks the disk usage of one attempt, from the creation of its directory until its result is delivered. */
export interface Workspace {
  readonly directory: string;
  /** `ended` means that the proof has released its slot, but we don't know yet whether it succeeded. */
  state: "fetching" | "proving" | "ended" | "leaving" | "delivering";
  input_bytes: number;
  /** The directory's current size in bytes, excluding inputs. `peak` is the highest value so far. */
  written: number;
  peak: number;
  /** How much the attempt's command may write, if it has a command. */
  bytes_max?: number;
  has_begun?: true;
  /** Set if the attempt writes its witness before it begins. */
  has_witness?: true;
  occupant?: Occupant;
}

export class Workspaces {
  readonly #directory: string;
  /** All open workspaces, oldest first. */
  readonly #all = new Set<Workspace>();
  /** The peak disk usage of each circuit's recent proofs, in bytes. */
  readonly #recent = new Map<string, readonly number[]>();

  #lastFree = { at: -Infinity, bytes: 0 };

  /** @param directory The cache's root directory. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Runs an attempt, and records how much disk space its proof used. */
  async run<Result>(directory: string, attempt: () => Promise<Result>): Promise<Result> {
    const own: Workspace = { directory, state: "fetching", input_bytes: 0, written: 0, peak: 0 };
    this.#all.add(own);
    try {
      const result = await attempt();
      own.state = "leaving";
      if (own.has_begun) await measure(own).then(() => this.#record(own, own.peak));
      return result;
    } catch (error) {
      if (own.has_begun || own.has_witness) await this.#recordFailure(own, error);
      throw error;
    } finally {
      own.state = "leaving";
    }
  }

  /**
   * Records that an attempt's directory has been removed. If the attempt produced a result, the workspace
   * remains open until the occupant has delivered it and calls {@link close}.
   */
  removed(directory: string, hasResult: boolean): void {
    const own = this.of(directory);
    if (own?.occupant !== undefined && hasResult) own.state = "delivering";
    else if (own !== undefined) this.close(own);
  }

  close(workspace: Workspace): void {
    this.#all.delete(workspace);
  }

  of(path: string): Workspace | undefined {
    return [...this.#all].find(({ directory }) => (path + sep).startsWith(directory + sep));
  }

  get #ordered(): readonly Workspace[] {
    const isUrgent = ({ occupant }: Workspace) => Number(occupant?.is_urgent === true);
    return [...this.#all].sort((a, b) => isUrgent(b) - isUrgent(a));
  }

  isFirst(own: Workspace | undefined): boolean {
    return own !== undefined && this.#ordered[0] === own;
  }

  /**
   * Returns the attempts that a download can wait for without deadlocking: those that are earlier in line or
   * are no longer fetching.
   */
  ahead(own: Workspace | undefined): readonly Workspace[] {
    const all = this.#ordered;
    const position = own === undefined ? -1 : all.indexOf(own);
    return all.filter((other, nth) => nth < position || other.state !== "fetching");
  }

  /**
   * Evicts the last prefetched task that has files, unless another workspace is already being removed.
   * Returns whether space is about to be freed.
   */
  evict(own: Workspace | undefined): boolean {
    const others = this.#ordered.filter((other) => other !== own);
    if (others.some(({ state }) => state === "leaving")) return true;
    const hasFiles = (one: Workspace) => one.input_bytes > 0 || one.has_witness;
    const last = others.findLast((one) => one.state === "fetching" && one.occupant && hasFiles(one));
    if (last === undefined) return false;
    last.state = "leaving";
    last.occupant?.giveUp();
    return true;
  }

  /**
   * Returns how many bytes must remain free for the running proofs among `workspaces`, plus the next one to
   * start.
   */
  reserved(workspaces: readonly Workspace[]): number {
    let [running, next] = [0, 0];
    for (const one of workspaces) {
      if (one.state === "proving") running += remaining(one, this.#expected(one));
      if (one.state === "fetching") next = Math.max(next, remaining(one, this.#expected(one)));
    }
    return running + next;
  }

  /** Returns how many bytes must be free for an attempt to run beside the running proofs. */
  #neededFor(own: Workspace): number {
    return this.reserved([...this.#all].filter((one) => one === own || one.state === "proving"));
  }

  /**
   * Waits until an attempt may write its witness without taking space from another.
   *
   * @param isNext Returns whether a slot is free for the attempt. Otherwise the witness is written ahead.
   */
  async beginWitness(
    own: Workspace,
    signal: AbortSignal,
    isNext: () => boolean,
    onWait: () => void,
  ): Promise<void> {
    for (;;) {
      if (isNext()) await this.#ensureSpace(this.#neededFor(own), await this.#measureFree(), []);
      const free = await this.#measureFree();
      signal.throwIfAborted();
      if (isNext() ? this.#mayWriteNext(own, free) : this.#fitsAll(free)) break;
      onWait();
      await sleep(WAIT_MS, undefined, { signal });
    }
    own.has_witness = true;
  }

  /**
   * Whether `free` covers everything that the running and prefetched attempts are expected to write. Until a
   * circuit's first proof has ended, we only know its command's limit.
   */
  #fitsAll(free: number): boolean {
    let bytes = 0;
    for (const one of this.#all) {
      if (one.state !== "fetching" && one.state !== "proving") continue;
      const isKnown = this.#recent.has(one.occupant?.circuit ?? "");
      bytes += remaining(one, isKnown ? this.#expected(one) : (one.bytes_max ?? 0));
    }
    return free >= bytes;
  }

  /** Whether an attempt fits beside those that have started to write, or has nothing left to wait for. */
  #mayWriteNext(own: Workspace, free: number): boolean {
    const hasStarted = (one: Workspace) => one.state !== "fetching" || one.has_witness;
    const writing = [...this.#all].filter(
      ({ state, has_witness }) => state === "proving" || (state === "fetching" && has_witness),
    );
    const bytes = writing.reduce(
      (sum, one) => sum + remaining(one, this.#expected(one)),
      this.#expected(own),
    );
    // A circuit's first witness can have any size, so wait for it if it might not fit, but evict nothing for that.
    const unknown = writing.filter((one) => one.state === "fetching" && this.#expected(one) === 0);
    if (unknown.length > 0)
      return free >= unknown.reduce((sum, one) => sum + remaining(one, one.bytes_max ?? 0), bytes);
    return free >= bytes || !(this.ahead(own).some(hasStarted) || this.evict(own));
  }

  async #measureFree(): Promise<number> {
    this.#lastFree = { at: performance.now(), bytes: await freeBytes(this.#directory) };
    return this.#lastFree.bytes;
  }

  /** Returns the free space, or a recent measurement of it if that is far more than `needed`. */
  async #freeFor(needed: number): Promise<number> {
    const { at, bytes } = this.#lastFree;
    const inputBytes = [...this.#all].reduce((sum, one) => sum + one.input_bytes, 0);
    const isAmple = performance.now() - at < AMPLE.ms && bytes > needed + inputBytes + AMPLE.bytes;
    return isAmple ? bytes : this.#measureFree();
  }

  /**
   * Waits until there is enough disk space for the proof, or until this pool has nothing more to free. Then
   * marks it as running.
   */
  async begin(own: Workspace, signal: AbortSignal, onWait: () => void): Promise<void> {
    const others = (state: Workspace["state"]) =>
      [...this.#all].filter((other) => other !== own && other.state === state);
    for (;;) {
      const bytes = this.#neededFor(own);
      const free = await this.#freeFor(bytes);
      const fits = await this.#ensureSpace(bytes, free, others("fetching"));
      signal.throwIfAborted();
      if (this.#neededFor(own) > bytes) continue;
      // If another proof has just finished, wait for its outcome. If it ran out of disk space, our estimate
      // of the space needed may go up.
      if (others("ended").length === 0) {
        if (fits) break;
        if (others("proving").length === 0 && !this.evict(own) && others("delivering").length === 0) break;
        onWait();
      }
      await sleep(WAIT_MS, undefined, { signal });
    }
    own.state = "proving";
    own.has_begun = true;
    void watch(own);
  }

  async #ensureSpace(bytes: number, free: number, fetching: readonly Workspace[]): Promise<boolean> {
    if (bytes === 0 || free >= fetching.reduce((sum, one) => sum + one.input_bytes, bytes)) return true;
    let promised = 0;
    for (const one of fetching) promised += Math.max(0, one.input_bytes - (await bytesIn(one.directory)));
    const need = { url: this.#directory, bytes, promised, bytes_max: Infinity };
    return (await evictToFit(this.#directory, need).catch(() => undefined)) === undefined;
  }

  /** Returns the most that a recent or a current attempt of the same circuit has written. */
  #expected({ occupant }: Workspace): number {
    if (occupant === undefined) return 0;
    const current = [...this.#all].filter((one) => one.occupant?.circuit === occupant.circuit);
    return Math.max(0, ...(this.#recent.get(occupant.circuit) ?? []), ...current.map(({ peak }) => peak));
  }

  /**
   * Raises a circuit's disk usage estimate after one of its proofs fails on a full disk. We don't know how
   * much space the proof needed, so later proofs reserve all the space that is available to this pool. That
   * amount is measured after the failure, so it excludes anything that other programs wrote during the proof.
   */
  async #recordFailure(own: Workspace, error: unknown): Promise<void> {
    const free = await freeBytes(this.#directory);
    const isFull = FULL_DISK.test(String(error)) || free < FULL_BYTES;
    if (!isFull || free === Infinity) return;
    await measure(own);
    const held = [...this.#all].reduce((sum, one) => sum + one.input_bytes + one.written, 0);
    this.#record(own, free + held - own.input_bytes);
  }

  #record({ occupant }: Workspace, bytes: number): void {
    if (occupant === undefined) return;
    const recent = [...(this.#recent.get(occupant.circuit) ?? []), bytes];
    this.#recent.set(occupant.circuit, recent.slice(-RECENT_PROOFS));
  }
}

const remaining = ({ written }: Workspace, expected: number): number => Math.max(0, expected - written);

/** Updates a workspace's `written` and `peak`. */
export async function measure(own: Workspace): Promise<void> {
  own.written = Math.max(0, (await bytesIn(own.directory)) - own.input_bytes);
  own.peak = Math.max(own.peak, own.written);
}

async function watch(own: Workspace): Promise<void> {
  for (let ms = MEASURE_MS.first; ; ms = Math.min(ms * MEASURE_MS.growth, MEASURE_MS.max)) {
    await sleep(ms, undefined, { ref: false });
    if (own.state !== "proving") return;
    await measure(own);
  }
}
