/**
 * A Raft replica and its disk, driven directly by the test. This is the simplest possible host for the Raft
 * core: it makes each batch durable before taking the next.
 */
import {
  createRaft,
  type LeaderStatus,
  type Message,
  type Outcome,
  type Raft,
  type RaftOptions,
  type ReadResult,
  type Ready,
  type Requester,
  type SnapshotDescriptor,
} from "../../../src/raft/index.ts";
import { Random } from "../simulation/random.ts";
import { Disk, type DiskStart, type TestEntry } from "./disk.ts";

export type TestMessage = Message<string>;

export const TIMING = { heartbeatInterval: 50, leaderStickiness: 200, electionTimeout: [200, 400] } as const;

export const LIMITS = {
  entryBytes: 1_000,
  messageBytes: 10_000,
  inFlightMessages: 4,
  inFlightBytes: 40_000,
  uncommittedBytes: 100_000,
  committedBytes: 100_000,
} as const;

const MAX_BATCHES = 1_000;

export type Overrides = Partial<Omit<RaftOptions<string>, "id" | "log" | "restored">>;

export function optionsFor(id: string, disk: Disk, overrides: Overrides = {}): RaftOptions<string> {
  return {
    id,
    restored: disk.restored,
    log: disk,
    timing: TIMING,
    limits: LIMITS,
    now: 0,
    random: new Random(1).next,
    sizeOf: (command) => command.length,
    preVote: true,
    checkQuorum: true,
    startQuiesced: false,
    ...overrides,
  };
}

export function voters(...ids: readonly string[]) {
  return { type: "stable", voters: ids, learners: [] } as const;
}

/** Builds a log with one command for each given term. For example, `log(1, 1, 2)` ends at index 3, term 2. */
export function log(...terms: readonly number[]): TestEntry[] {
  return terms.map((term, offset) => command(term, offset + 1));
}

export function command(term: number, index: number, text = `${term}.${index}`): TestEntry {
  return { type: "command", term, index, time: 0, command: text };
}

/** Yields the pending batches. The caller must process each one before requesting the next. */
function* batchesOf(raft: Raft<string>): Generator<Ready<string>> {
  for (let count = 0; ; count += 1) {
    const ready = raft.takeReady();
    if (ready === undefined) return;
    if (count === MAX_BATCHES) throw new Error(`there is no end to the batches: ${JSON.stringify(ready)}`);
    yield ready;
  }
}

export class Replica {
  readonly id: string;
  readonly disk: Disk;
  readonly committed: TestEntry[] = [];
  readonly reads: ReadResult[] = [];
  readonly batches: Ready<string>[] = [];
  raft: Raft<string>;
  now = 0;
  applied = 0;
  readonly #overrides: Overrides;

  constructor(id: string, start: DiskStart = {}, overrides: Overrides = {}) {
    this.id = id;
    this.disk = new Disk({ configuration: voters("a", "b", "c"), ...start });
    this.#overrides = overrides;
    this.now = overrides.now ?? 0;
    this.raft = createRaft(optionsFor(id, this.disk, overrides));
  }

  get status() {
    return this.raft.status;
  }

  get leading(): LeaderStatus {
    const { status } = this;
    if (status.role !== "leader") throw new Error(`${this.id} is a ${status.role} of term ${status.term}`);
    return status;
  }

  /** Persists and applies all pending batches, and returns their outgoing messages. */
  pump(): TestMessage[] {
    const sent: TestMessage[] = [];
    for (const ready of batchesOf(this.raft)) {
      this.batches.push(ready);
      sent.push(...ready.sendNow);
      if (ready.persist !== undefined) this.disk.write(ready.persist);
      this.disk.flush();
      this.committed.push(...ready.committed);
      const reached = ready.committed.at(-1)?.index ?? ready.persist?.snapshot?.last.index ?? 0;
      this.applied = Math.max(this.applied, reached);
      this.raft.advance({ persisted: ready.sequence, applied: this.applied });
      sent.push(...ready.sendAfterPersist);
      this.reads.push(...ready.reads);
    }
    return sent;
  }

  /** Sets the time, and processes all pending batches. */
  tick(now: number): TestMessage[] {
    this.now = now;
    this.raft.tick(now);
    return this.pump();
  }

  /** Advances the time to the next timer. */
  wake(): TestMessage[] {
    const { wakeAt } = this.raft;
    if (wakeAt === undefined) throw new Error(`nothing is ever due at ${this.id}`);
    return this.tick(wakeAt);
  }

  step(...messages: readonly TestMessage[]): TestMessage[] {
    for (const message of messages) this.raft.step(message);
    return this.pump();
  }

  propose(...commands: readonly string[]): TestMessage[] {
    const outcome: Outcome = this.raft.propose(...commands);
    if (outcome.type !== "appended") throw new Error(`proposal ${JSON.stringify(outcome)}`);
    return this.pump();
  }

  read(id: string, requester?: Requester): TestMessage[] {
    const outcome = this.raft.readIndex(id, requester);
    if (outcome.type !== "started") throw new Error(`read ${JSON.stringify(outcome)}`);
    return this.pump();
  }

  /** Takes a snapshot at index `at`, and optionally compacts the log through index `cut`. */
  snapshot(at = this.applied, cut?: number): SnapshotDescriptor {
    const snapshot = this.raft.describeSnapshot(at, `${this.id}-${at}`);
    this.disk.keep(snapshot);
    this.raft.snapshotTaken(snapshot);
    if (cut !== undefined) this.disk.cutThrough(cut);
    return snapshot;
  }

  /** Simulates a crash, and restarts the replica from its disk. */
  restart(): void {
    this.disk.crash();
    this.committed.length = 0;
    this.applied = this.disk.applied;
    this.committed.push(...this.disk.entries.filter((entry) => entry.index <= this.disk.applied));
    this.raft = createRaft(optionsFor(this.id, this.disk, { ...this.#overrides, now: this.now }));
  }

  /**
   * Makes this replica the leader of `a`, `b` and `c`, using the vote of `supporter`. Returns its first
   * append requests.
   */
  lead(supporter: string): TestMessage[] {
    this.raft.campaign();
    const asked = this.pump();
    const term = this.status.term + (asked[0]?.type === "pre-vote-request" ? 1 : 0);
    const response = { from: supporter, to: this.id, term, granted: true } as const;
    if (this.status.role === "pre-candidate") this.step({ type: "pre-vote-response", ...response });
    const sent = this.step({ type: "vote-response", ...response });
    if (this.status.role !== "leader") throw new Error(`${this.id} did not win term ${term}`);
    return sent;
  }
}
