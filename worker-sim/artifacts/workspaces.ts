/**
 * Shares a pool's disk between its attempts. Each proof gets as much room as recent proofs of its circuit have written. Downloads
 * leave that room free, and a proof that lacks it takes it from prefetched tasks.
 */
import { sep } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { bytesIn, freeBytes, makeRoom } from "./room.ts";

const RECENT_PROOFS = 10;
/** A proof can remove files before it ends, so its directory is measured while it runs, at growing intervals. */
const MEASURE_MS = { first: 50, max: 2_000, growth: 1.1 };
const WAIT_MS = 50;
/** With less room than this after a failure, the disk is taken to be its cause. */
const FULL_BYTES = 1e6;
const FULL_DISK = /no space left|quota exceeded|ENOSPC/i;

/** The task that works in a directory. */
export interface Occupant {
  readonly circuit: string;
  /** Gives the task back. Its files go with it. */
  giveUp(): void;
}

/** The directory of one attempt, and its result until that is delivered. */
export interface Workspace {
  readonly directory: string;
  state: "fetching" | "proving" | "failed" | "leaving" | "delivering";
  input_bytes: number;
  /** The most that the directory has held beyond the inputs. */
  written: number;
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
    const own: Workspace = { directory, state: "fetching", input_bytes: 0, written: 0 };
    this.#all.add(own);
    try {
      const result = await attempt();
      if (own.state === "proving") this.#record(own, await measure(own));
      return result;
    } catch (error) {
      if (own.state === "proving") await this.#recordFailure(own, error);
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

  /** The attempts whose end a download may await: all but those that would wait for this one. */
  ahead(own: Workspace | undefined): readonly Workspace[] {
    const all = [...this.#all];
    const place = own === undefined ? -1 : all.indexOf(own);
    return all.filter((other, nth) => nth < place || other.state !== "fetching");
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
      const bytes = needed();
      const fits = await this.#makeRoom(bytes);
      signal.throwIfAborted();
      if (needed() > bytes) continue;
      // What a failure means for the next proof is known in a moment.
      if (others("failed").length === 0) {
        if (fits) break;
        const is_alone = others("proving").length + others("leaving").length === 0;
        const prefetched = others("fetching").findLast((one) => one.occupant && one.input_bytes > 0);
        if (is_alone && prefetched !== undefined) {
          prefetched.state = "leaving";
          prefetched.occupant?.giveUp();
        } else if (is_alone && others("delivering").length === 0) break;
        onWait();
      }
      await sleep(WAIT_MS, undefined, { signal });
    }
    own.state = "proving";
    void watch(own);
  }

  async #makeRoom(bytes: number): Promise<boolean> {
    if ((await freeBytes(this.#directory)) >= bytes) return true;
    const need = { url: this.#directory, bytes, promised: 0, bytes_max: Infinity };
    return (await makeRoom(this.#directory, need).catch(() => undefined)) === undefined;
  }

  #expected({ occupant }: Workspace): number {
    return Math.max(0, ...(this.#recent.get(occupant?.circuit ?? "") ?? []));
  }

  #record({ occupant }: Workspace, bytes: number): void {
    if (occupant === undefined) return;
    const recent = [...(this.#recent.get(occupant.circuit) ?? []), bytes];
    this.#recent.set(occupant.circuit, recent.slice(-RECENT_PROOFS));
  }

  /** A proof that has filled the disk needs an unknown amount, so the next ones get all that the pool could have given it. */
  async #recordFailure(own: Workspace, error: unknown): Promise<void> {
    own.state = "failed";
    const [written, free] = [await measure(own), await freeBytes(this.#directory)];
    if (free === Infinity || (free >= FULL_BYTES && !FULL_DISK.test(String(error)))) return;
    let room = free + written;
    for (const other of this.#all) if (other !== own) room += other.input_bytes + other.written;
    this.#record(own, room);
  }
}

async function measure(own: Workspace): Promise<number> {
  const bytes = await bytesIn(own.directory);
  own.written = Math.max(own.written, bytes - own.input_bytes);
  return own.written;
}

async function watch(own: Workspace): Promise<void> {
  for (let ms = MEASURE_MS.first; ; ms = Math.min(ms * MEASURE_MS.growth, MEASURE_MS.max)) {
    await sleep(ms, undefined, { ref: false });
    if (own.state !== "proving") return;
    await measure(own);
  }
}
