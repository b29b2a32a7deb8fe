/**
 * The registered circuits that a pool can prove, and those among them that it offers now. A circuit is offered only while its files are
 * on the disk, and a worker offers at most 100. Circuits that do not fit stay dormant until they have tasks, and then replace others.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { backoff } from "../../../src/client/backoff.ts";
import type { ArtifactCache } from "../../artifacts/cache.ts";
import { ArtifactProblem } from "../../artifacts/problem.ts";
import type { Room } from "../../artifacts/eviction.ts";
import type { OpenProver } from "../../prover/thread-prover.ts";
import { ProverError } from "../../failures/prover-error.ts";
import { filesOf, type RegisteredCircuit } from "../../prover/downloads/registered-circuit.ts";
import type { CircuitDemand } from "./circuit-demand.ts";
import {
  type EvictionTimeouts,
  evictionsFor,
  type Holder,
  hasHadTurn,
  isIdle,
  type Shortage,
  type Usage,
} from "./circuit-eviction.ts";
import type { PoolLog } from "../../log.ts";
import type { PoolWorker } from "../worker/worker.ts";

/** The backoff after a failed download doubles up to this limit. */
const RETRY_MS_MAX = 3_600_000;
/** After a download has failed because of the local disk, the backoff is capped sooner, because a retry puts no load on a server. */
const DISK_RETRY_MS_MAX = 30_000;
/** A registration can name this many circuits. */
const ANNOUNCED_MAX = 100;

/** A prover, and the pool that announces its circuits. */
export interface Subpool {
  readonly prover: OpenProver;
  readonly pool: Pick<PoolWorker, "announce" | "setProblem" | "doneWith" | "withdraw" | "usedAt" | "held">;
  /** Returns what the pool's settings lack for this circuit. Only a restart can change that, so nothing is downloaded or retried. */
  readonly missingSetting?: (circuit: RegisteredCircuit) => string | undefined;
  /** Throws if the machine has too little memory for the circuit. */
  readonly assertFits?: (circuit: string) => void;
  /** Called with the paths of the circuit's files after their download, so that the estimate of a proof's memory can be refined. */
  readonly onDownloaded?: (
    circuit: RegisteredCircuit,
    files: Readonly<Record<string, string>>,
  ) => Promise<void>;
}

export interface ServedOptions {
  readonly cache: ArtifactCache;
  readonly log: PoolLog;
  readonly signal: AbortSignal;
  /** Returns undefined for a circuit that this pool does not prove. */
  readonly subpoolOf: (circuit: RegisteredCircuit) => Subpool | undefined;
  /** Holds the circuits whose files are being downloaded. */
  readonly downloading: Set<RegisteredCircuit>;
  /** The first backoff, and how long one download holds up the next. */
  readonly pause_ms: number;
  readonly timeouts: EvictionTimeouts;
}

interface Known extends Holder {
  /** The circuit's definition as JSON. It is compared with each new listing to detect changes. */
  readonly text: string;
  readonly circuit: RegisteredCircuit;
  readonly subpool: Subpool;
  /** A circuit that is `leaving` is no longer offered, and keeps its files until its proofs have ended. */
  state: "dormant" | "preparing" | "served" | "leaving" | "failed";
  failures: number;
  retry_at: number;
  load_ms: number;
  served_at: number;
  dropped_at: number;
  /** How often in a row the circuit was loaded for waiting tasks, of which the pool then got none. */
  futile_loads: number;
  /** Whether the circuit was loaded for waiting tasks, and not in advance. */
  is_demanded: boolean;
}

const UNTRIED = { retry_at: 0, load_ms: 0, served_at: 0, dropped_at: 0, futile_loads: 0, is_demanded: false };

export class ServedCircuits {
  readonly #options: ServedOptions;
  readonly #known = new Map<string, Known>();

  constructor(options: ServedOptions) {
    this.#options = options;
  }

  get dormant(): readonly string[] {
    return this.#in("dormant").map(({ circuit }) => circuit.name);
  }

  /** When the next failed circuit is due for a retry by {@link follow}. */
  get retry_at(): number {
    return Math.min(...this.#in("failed").map(({ retry_at }) => retry_at));
  }

  /** Takes over the cluster's list, and prepares the circuits for which there is room. */
  async follow(listed: readonly RegisteredCircuit[]): Promise<void> {
    const { cache, subpoolOf } = this.#options;
    const names = new Set(listed.map(({ name }) => name));
    for (const [name, entry] of this.#known) if (!names.has(name)) await this.#forget(entry);
    for (const circuit of listed) {
      const text = JSON.stringify(circuit);
      const before = this.#known.get(circuit.name);
      const due = before?.state === "failed" && Date.now() >= before.retry_at;
      if (before?.text === text && !due) continue;
      if (before?.state === "leaving") continue;
      const subpool = subpoolOf(circuit);
      if (subpool === undefined) continue;
      const failures = before?.text === text ? before.failures : 0;
      const files = Object.values(circuit.artifacts);
      this.#known.set(circuit.name, {
        ...UNTRIED,
        text,
        circuit,
        files,
        subpool,
        state: "dormant",
        failures,
      });
    }
    // A dropped circuit returns only for a task. It would otherwise take back the room that it has just left.
    const fresh = this.#in("dormant").filter(({ dropped_at }) => dropped_at === 0);
    if (fresh.length === 0) return;
    let room = await cache.room();
    // Stored files come first, so that a restart replaces none. Then one large download does not delay all the others.
    for (const entry of fresh.sort((a, b) => room.absent(a.files) - room.absent(b.files))) {
      if (!this.#isDormant(entry) || this.#shortageOf(entry, room) !== undefined) continue;
      await this.#start(entry);
      room = await cache.room();
    }
  }

  /** Prepares dormant circuits that have tasks, in the place of others. */
  async meet(demand: CircuitDemand): Promise<void> {
    const { cache, timeouts } = this.#options;
    const waitingOf = ({ circuit }: Known) => demand.waiting.get(circuit.name);
    const waitedMs = (entry: Known) => waitingOf(entry)?.waited_ms ?? 0;
    const wanted = this.#in("dormant")
      .filter((entry) => waitingOf(entry) !== undefined && Date.now() >= entry.retry_at)
      .filter((entry) => !waitingOf(entry)?.has_provers || waitedMs(entry) >= timeouts.idle_ms)
      .sort((a, b) => a.dropped_at - b.dropped_at || waitedMs(b) - waitedMs(a));
    const stale_at = Date.now() + timeouts.idle_ms;
    let room: Room | undefined;
    /** Once a circuit waits for others to finish their turns, later ones may not take that room. */
    let is_reserved = false;
    for (const entry of wanted) {
      room ??= await cache.room();
      if (!this.#isDormant(entry)) continue;
      const shortage = this.#shortageOf(entry, room);
      const may_end_turns = !waitingOf(entry)?.has_provers && this.#in("leaving").length === 0;
      if (shortage !== undefined) {
        if (is_reserved) continue;
        const evicted = this.#evictionsFor(entry, shortage, demand, may_end_turns);
        is_reserved = evicted === undefined && may_end_turns;
        if (evicted === undefined) continue;
        const dropping = Promise.all(evicted.map((other) => this.#drop(other, demand)));
        // A running proof can take hours. A later call then finds the room.
        if (!(await this.#within(timeouts.idle_ms, dropping))) return;
        room = await cache.room();
        if (!this.#isDormant(entry) || this.#shortageOf(entry, room) !== undefined) return;
      }
      entry.is_demanded = true;
      await this.#start(entry);
      room = undefined;
      if (Date.now() >= stale_at) return;
    }
  }

  /** Without a view of the demand, a dormant circuit would never be served. Its preparation fails, and tells the operator what to change. */
  async reportDormant(): Promise<void> {
    for (const entry of this.#in("dormant")) if (this.#isDormant(entry)) await this.#start(entry, false);
  }

  #in(...states: readonly Known["state"][]): Known[] {
    return [...this.#known.values()].filter(({ state }) => states.includes(state));
  }

  #isCurrent(entry: Known): boolean {
    return this.#known.get(entry.circuit.name) === entry;
  }

  #isDormant(entry: Known): boolean {
    return entry.state === "dormant" && this.#isCurrent(entry) && !this.#options.signal.aborted;
  }

  /** Returns false if `work` is still running after this time. */
  async #within(ms: number, work: Promise<unknown>): Promise<boolean> {
    const over = new AbortController();
    const signal = AbortSignal.any([this.#options.signal, over.signal]);
    const timer = sleep(ms, false, { signal }).catch(() => false);
    return Promise.race([work.then(() => true), timer]).finally(() => over.abort());
  }

  /** A long download goes on in the background, and does not hold up the other circuits. */
  async #start(entry: Known, can_wait = true): Promise<void> {
    await this.#within(this.#options.pause_ms, this.#prepare(entry, can_wait));
  }

  #isFull({ subpool, circuit }: Known): boolean {
    const preparing = this.#in("preparing").filter((other) => other.subpool.prover === subpool.prover);
    const names = new Set(
      [...subpool.prover.circuits, ...preparing.map((one) => one.circuit)].map(({ name }) => name),
    );
    return !names.has(circuit.name) && names.size >= ANNOUNCED_MAX;
  }

  /** Returns what other circuits must give up. Undefined if the circuit fits, or if dropping them would not help: `#prepare` then reports why. */
  #shortageOf(entry: Known, room: Room): Shortage<Known> | undefined {
    const { subpool, circuit, files } = entry;
    try {
      if (subpool.missingSetting?.(circuit) !== undefined) return undefined;
      subpool.assertFits?.(circuit.name);
    } catch {
      return undefined;
    }
    const coming = this.#in("preparing").flatMap((other) => other.files);
    const bytes = files.length === 0 ? 0 : room.lacking([...files, ...coming]);
    const hasPlace = this.#isFull(entry)
      ? (other: Known) => other.subpool.prover === subpool.prover
      : undefined;
    if (bytes <= 0 && hasPlace === undefined) return undefined;
    const others = this.#in("preparing", "served", "leaving").filter((other) => other !== entry);
    return evictionsFor({ bytes, hasPlace }, others, [entry, ...others]) && { bytes, hasPlace };
  }

  #usageOf({ circuit: { name }, subpool: { pool }, ...entry }: Known, demand: CircuitDemand): Usage {
    const used_at = pool.usedAt(name) ?? -Infinity;
    const unused_ms = used_at < entry.served_at ? Infinity : Date.now() - used_at;
    return {
      is_wanted:
        demand.waiting.has(name) || (demand.is_partial && entry.is_demanded && unused_ms === Infinity),
      unused_ms,
      served_ms: Date.now() - entry.served_at,
      load_ms: entry.load_ms,
      is_worker_busy: pool.held > 0,
    };
  }

  /** Idle circuits go first, the least recently used before the others. */
  #evictionsFor(entry: Known, shortage: Shortage<Known>, demand: CircuitDemand, may_end_turns: boolean) {
    const { timeouts } = this.#options;
    const usedAt = ({ subpool, circuit }: Known) => subpool.pool.usedAt(circuit.name) ?? 0;
    const served = this.#in("served").sort((a, b) => usedAt(a) - usedAt(b));
    const idle = served.filter((other) => isIdle(this.#usageOf(other, demand), timeouts));
    const busy = served.filter((other) => {
      const usage = this.#usageOf(other, demand);
      // A circuit whose files were already stored has loaded quickly, but a change costs the download of the other one too.
      const load_ms = Math.max(usage.load_ms, entry.load_ms);
      return may_end_turns && !isIdle(usage, timeouts) && hasHadTurn({ ...usage, load_ms }, timeouts);
    });
    return evictionsFor(shortage, [...idle, ...busy], [entry, ...this.#in("preparing", "served", "leaving")]);
  }

  async #drop(entry: Known, demand: CircuitDemand): Promise<void> {
    const { circuit, subpool } = entry;
    const { is_wanted, unused_ms } = this.#usageOf(entry, demand);
    entry.state = "leaving";
    // Its tasks may need labels or a key that this pool lacks. The backoff keeps it from downloading the files again and again.
    entry.futile_loads = is_wanted && unused_ms === Infinity ? entry.futile_loads + 1 : 0;
    const pauses = { first_ms: this.#options.timeouts.turn_ms_min, max_ms: RETRY_MS_MAX };
    entry.retry_at = entry.futile_loads === 0 ? 0 : Date.now() + backoff(entry.futile_loads, pauses);
    await subpool.pool.withdraw(circuit.name, () => {
      if (this.#isCurrent(entry)) subpool.prover.remove(circuit.name);
    });
    await this.#releaseFiles(entry);
    entry.state = "dormant";
    entry.dropped_at = Date.now();
    this.#options.log("circuit evicted until it has tasks, to make space for others", {
      circuit: circuit.name,
    });
  }

  /**
   * Whether a download that has found no room needs no help from the operator. Another download can take the room after it was measured.
   * Unused keys then make way for the circuit's tasks, or have done so already.
   */
  async #wasOvertaken(entry: Known): Promise<boolean> {
    entry.state = "leaving";
    await this.#releaseFiles(entry);
    const room = await this.#options.cache.room();
    if (this.#shortageOf(entry, room) !== undefined) return true;
    return room.lacking(entry.files) <= 0 && entry.failures++ === 0;
  }

  /** @param can_wait whether the circuit can stay dormant until it has tasks */
  async #prepare(entry: Known, can_wait: boolean): Promise<void> {
    const { cache, log, signal, downloading, pause_ms: first_ms } = this.#options;
    const { circuit, subpool } = entry;
    const { name } = circuit;
    const missing = subpool.missingSetting?.(circuit);
    if (missing !== undefined) {
      entry.state = "failed";
      entry.retry_at = Infinity;
      log("circuit left to other pools", { circuit: name, reason: missing });
      return subpool.pool.setProblem(name, missing).catch(() => {});
    }
    try {
      if (this.#isFull(entry)) {
        const message = `a pool can offer at most ${ANNOUNCED_MAX} circuits, and this cluster is too old to report which ones have tasks. Upgrade the cluster, or set CIRCUITS and start another pool for the others.`;
        throw new ProverError("unknown-circuit", message);
      }
      entry.state = "preparing";
      subpool.assertFits?.(name);
      const began_at = Date.now();
      downloading.add(circuit);
      const files = await filesOf(circuit, cache).finally(() => downloading.delete(circuit));
      await subpool.onDownloaded?.(circuit, files);
      subpool.assertFits?.(name);
      if (!this.#isCurrent(entry)) return;
      subpool.prover.add(circuit);
      entry.state = "served";
      entry.served_at = Date.now();
      entry.load_ms = entry.served_at - began_at;
      log("circuit ready", { circuit: name });
      await subpool.pool.setProblem(name, undefined);
      // Circuits that get ready meanwhile share the next registration. If the cluster refuses it, the pool's own requests end the pool.
      subpool.pool.announce().catch(() => {});
    } catch (error) {
      if (signal.aborted) return;
      if (can_wait && lacksRoom(error) && (await this.#wasOvertaken(entry).catch(() => false))) {
        entry.state = "dormant";
        return;
      }
      const message = error instanceof Error ? error.message : String(error);
      const max_ms = isOfDisk(error) ? DISK_RETRY_MS_MAX : RETRY_MS_MAX;
      const pause_ms = backoff(entry.failures++, { first_ms, max_ms });
      entry.state = "failed";
      entry.retry_at = Date.now() + pause_ms;
      log(
        "circuit not ready",
        { circuit: name, error: message, retry_in_s: Math.ceil(pause_ms / 1_000) },
        "warn",
      );
      // An error is ignored here: if the cluster refuses this worker, the pool's own requests get that refusal too, and end the pool.
      if (this.#isCurrent(entry)) subpool.pool.setProblem(name, message).catch(() => {});
    } finally {
      if (entry.state === "failed" || !this.#isCurrent(entry)) await this.#releaseFiles(entry);
    }
  }

  /** Releases the files of a circuit, except those that other circuits need. If that fails, they stay until the pool ends. */
  async #releaseFiles({ files }: Known): Promise<void> {
    const needs = ({ state, subpool, circuit }: Known) =>
      state === "preparing" || subpool.prover.circuits.some(({ name }) => name === circuit.name);
    for (const { sha256 } of files) {
      const sharing = [...this.#known.values()].filter((other) =>
        other.files.some((file) => file.sha256 === sha256),
      );
      if (!sharing.some(needs)) await this.#options.cache.release(sha256).catch(() => {});
    }
  }

  async #forget(entry: Known): Promise<void> {
    const { circuit, subpool } = entry;
    const { name } = circuit;
    this.#known.delete(name);
    subpool.prover.remove(name);
    // The files stay until the circuit's proofs have ended. Those proofs may still be needed, because a cluster that is being restored lists no
    // circuits until it has imported its backup.
    void subpool.pool.doneWith(name).then(() => this.#releaseFiles(entry));
    this.#options.log(
      "circuit no longer listed: it was retired, or the cluster has not imported its backup yet",
      {
        circuit: name,
      },
    );
    await subpool.pool.setProblem(name, undefined);
    await subpool.pool.announce();
  }
}

function isOfDisk(error: unknown): boolean {
  return error instanceof Error && error.cause instanceof ArtifactProblem && error.cause.of_disk;
}

/** The cache has refused the download. A write that has failed has the system's error as its cause. */
function lacksRoom(error: unknown): boolean {
  return isOfDisk(error) && Object(error).cause.cause === undefined;
}
