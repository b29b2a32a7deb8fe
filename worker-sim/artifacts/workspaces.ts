/**
 * Shares a pool's disk between its attempts. Each proof gets as much room as recent proofs of its circuit have written. Downloads
 * leave that room free, and a proof that lacks it takes it from prefetched tasks.
 */
import { sep } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { bytesIn, freeBytes, makeRoom } from "./eviction.ts";

const RECENT_PROOFS = 10;
/** A proof can remove files before it ends, so its directory is measured while it runs, at growing intervals. */
const MEASURE_MS = { first: 50, max: 2_000, growth: 1.1 };
const WAIT_MS = 50;
/** With less room than this after a failure, the disk is taken to be its cause. */
const FULL_BYTES = 1e6;
const FULL_DISK = /no space left|quota exceeded|ENOSPC/i;

/** Whether a prover has complained of a full disk, and the disk of its directory is full indeed. */
export async function isFullAfter(stderr: string, directory: string): Promise<boolean> {
  return FULL_DISK.test(stderr) && (await freeBytes(directory)) < FULL_BYTES;
}

/** The task that works in a directory. */
export interface Occupant {
  readonly circuit: string;
  /** It goes before tasks that came earlier. */
  readonly is_urgent: boolean;
  /** Gives the task back. Its files go with it. */
  giveUp(): void;
}

/** The directory of one attempt, and its result until that is delivered. */
export interface Workspace {
  readonly directory: string;
  /** `ended`: the proof has freed its slot, but whether it has failed is not known yet. */
  state: "fetching" | "proving" | "ended" | "leaving" | "delivering";
  input_bytes: number;
  /** What the directory holds beyond the inputs, and the most that it has held. */
  written: number;
  peak: number;
  has_begun?: true;
  occupant?: Occupant;
}

export class Workspaces {
  readonly #directory: string;
  /** Oldest first. */
  readonly #all = new Set<Workspace>();
  /** What the recent proofs of each circuit have written. */
  readonly #recent = new Map<string, readonly number[]>();

  /** @param directory of the cache */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Runs an attempt, and records what its proof writes. */
  async run<Result>(directory: string, attempt: () => Promise<Result>): Promise<Result> {
    const own: Workspace = { directory, state: "fetching", input_bytes: 0, written: 0, peak: 0 };
    this.#all.add(own);
    try {
      const result = await attempt();
      own.state = "leaving";
      if (own.has_begun) await measure(own).then(() => this.#record(own, own.peak));
      return result;
    } catch (error) {
      if (own.has_begun) await this.#recordFailure(own, error);
      throw error;
    } finally {
      own.state = "leaving";
    }
  }

  /** The directory is gone. If it has left a result, the occupant calls {@link close} after the delivery. */
  removed(directory: string, has_result: boolean): void {
    const own = this.of(directory);
    if (own?.occupant !== undefined && has_result) own.state = "delivering";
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

  /** The attempts whose end a download may await: all but those that would wait for this one. */
  ahead(own: Workspace | undefined): readonly Workspace[] {
    const all = this.#ordered;
    const place = own === undefined ? -1 : all.indexOf(own);
    return all.filter((other, nth) => nth < place || other.state !== "fetching");
  }

  /** Gives up the last prefetched task with inputs, unless files are being removed already. Returns whether room is about to be free. */
  evict(own: Workspace | undefined): boolean {
    const others = this.#ordered.filter((other) => other !== own);
    if (others.some(({ state }) => state === "leaving")) return true;
    const last = others.findLast((one) => one.state === "fetching" && one.occupant && one.input_bytes > 0);
    if (last === undefined) return false;
    last.state = "leaving";
    last.occupant?.giveUp();
    return true;
  }

  /** The bytes that must stay free for the running proofs among these, and for the next one. */
  reserved(workspaces: readonly Workspace[]): number {
    let [running, next] = [0, 0];
    for (const one of workspaces) {
      if (one.state === "proving") running += Math.max(0, this.#expected(one) - one.written);
      if (one.state === "fetching") next = Math.max(next, this.#expected(one));
    }
    return running + next;
  }

  /** Resolves when the proof has its room, or nothing else of this pool takes any. */
  async begin(own: Workspace, signal: AbortSignal, onWait: () => void): Promise<void> {
    const others = (state: Workspace["state"]) =>
      [...this.#all].filter((other) => other !== own && other.state === state);
    const needed = () => this.reserved([own, ...others("proving")]);
    for (;;) {
      const [bytes, free] = [needed(), await freeBytes(this.#directory)];
      const fits = await this.#makeRoom(bytes, free, others("fetching"));
      signal.throwIfAborted();
      if (needed() > bytes) continue;
      // What a failure means for the next proof is known in a moment.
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

  async #makeRoom(bytes: number, free: number, fetching: readonly Workspace[]): Promise<boolean> {
    if (bytes === 0 || free >= fetching.reduce((sum, one) => sum + one.input_bytes, bytes)) return true;
    let promised = 0;
    for (const one of fetching) promised += Math.max(0, one.input_bytes - (await bytesIn(one.directory)));
    const need = { url: this.#directory, bytes, promised, bytes_max: Infinity };
    return (await makeRoom(this.#directory, need).catch(() => undefined)) === undefined;
  }

  #expected({ occupant }: Workspace): number {
    return Math.max(0, ...(this.#recent.get(occupant?.circuit ?? "") ?? []));
  }

  /**
   * A proof that has filled the disk needs an unknown amount, so the next ones get all that it could have had. That is measured after the
   * failure, so that what another program has written meanwhile does not count as the proof's need.
   */
  async #recordFailure(own: Workspace, error: unknown): Promise<void> {
    const free = await freeBytes(this.#directory);
    const is_full = FULL_DISK.test(String(error)) || free < FULL_BYTES;
    if (!is_full || free === Infinity) return;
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

async function measure(own: Workspace): Promise<void> {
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
