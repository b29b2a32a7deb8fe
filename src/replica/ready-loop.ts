/**
 * Processes the Raft core's `Ready` batches in the required order: send, persist, apply, respond. It relies
 * on the platform's output gate, which holds anything sent after a write until that write is durable.
 */

import type { Configuration } from "../config/configuration.ts";
import type { EventLoop } from "../protocol/event-loop.ts";
import type { LogIndex, Raft, Ready } from "../raft/index.ts";
import type { Command } from "../state-machine/commands.ts";
import type { Applier, ApplyEvents } from "./consensus/apply.ts";
import type { ProposalQueue } from "./consensus/proposal-queue.ts";
import type { ReadIndex } from "./consensus/read-index.ts";
import type { Peers } from "./peers/peers.ts";
import type { Checkpoints } from "./snapshot/checkpoints.ts";
import type { Store } from "./storage/store.ts";

export interface ReadyLoopOptions extends Omit<ApplyEvents, "onOutcome"> {
  readonly eventLoop: EventLoop;
  readonly raft: Raft<Command>;
  readonly store: Store;
  readonly peers: Peers;
  readonly applier: Applier;
  readonly checkpoints: Checkpoints;
  readonly proposals: ProposalQueue;
  readonly readIndex: ReadIndex;
  readonly now: () => number;
  /** Resolves when everything written so far is durable. */
  readonly sync: () => Promise<void>;
  /** Runs `input` as one event in the replica's engine. */
  readonly event: (input: () => void) => void;
  readonly configuration: Pick<Configuration, "hosts">;
  /** Called after entries are applied or a snapshot is installed. */
  readonly onStateChanged: () => void;
}

/**
 * If the last write took longer than this, the leader defers the next one until its entries have been sent to
 * the followers.
 */
const SLOW_WRITE_MS = 3;

/** A batch whose entries have been sent but not yet persisted. */
interface Unwritten {
  readonly ready: Ready<Command>;
  readonly written: PromiseWithResolvers<void>;
}

export class ReadyLoop {
  readonly #options: ReadyLoopOptions;
  readonly #events: ApplyEvents;
  #unwritten: Unwritten | undefined;
  #writeMs = 0;

  constructor(options: ReadyLoopOptions) {
    const { proposals, checkpoints, onApplied, onSkipped } = options;
    this.#options = options;
    this.#events = {
      onOutcome: (applied) => proposals.applied(applied),
      onApplied: (entry) => {
        // The entry's outcome is already on its way, so finish the entry before a checkpoint that can fail.
        onApplied(entry);
        checkpoints.takeIfManyChanges();
      },
      onSkipped: (entry, error) => {
        checkpoints.takeIfLarge();
        onSkipped(entry, error);
      },
    };
  }

  /** Processes batches until the core has no more. Returns whether anything was written. */
  processReady(): boolean {
    const { raft, checkpoints } = this.#options;
    let wrote = this.#writeDeferred();
    for (let ready = raft.takeReady(); ready; ready = raft.takeReady()) {
      wrote = this.#process(ready) || wrote;
      // Write a checkpoint between batches if necessary, because a single event can apply more changes than
      // fit in memory.
      wrote = checkpoints.takeIfLarge() || wrote;
    }
    return wrote;
  }

  /** Resolves when everything so far is written and durable. */
  async sync(): Promise<void> {
    const { sync, now } = this.#options;
    await this.#unwritten?.written.promise;
    const began = now();
    await sync();
    this.#writeMs = now() - began;
  }

  #process(ready: Ready<Command>): boolean {
    const { raft, store, peers, applier, checkpoints, readIndex, now, onStateChanged } = this.#options;
    this.#writeDeferred();
    peers.send(ready.sendNow);
    for (const { type, to } of ready.sendNow) {
      if (type === "snapshot-offer") checkpoints.sender.offered(to, now());
    }
    if (this.#shouldDeferWrite(ready)) {
      this.#unwritten = { ready, written: Promise.withResolvers() };
      void this.#options.eventLoop.yield().then(() => this.#options.event(() => {}));
      return true;
    }
    const wrote = this.#persist(ready);
    const applies = ready.committed.length > 0;
    if (applies) applier.apply(ready.committed, this.#events);
    this.#reportDurable(ready);
    if (applies) raft.advance({ applied: applier.index });
    peers.send(ready.sendAfterPersist);
    for (const read of ready.reads) readIndex.confirmed(read, raft.status.term);
    if (applies) store.log.release(this.#releasable);
    if (applies || ready.persist?.snapshot) {
      readIndex.applied(applier.index);
      onStateChanged();
    }
    return wrote;
  }

  /**
   * Reports a batch as durable without waiting, which the output gate makes safe. The exception is a
   * candidate, whose election timer must not start until its vote really is durable.
   */
  #reportDurable({ sequence, sendAfterPersist }: Ready<Command>): void {
    const { raft, sync, event } = this.#options;
    const report = (): void => raft.advance({ persisted: sequence });
    if (!sendAfterPersist.some(({ type }) => type === "vote-request")) report();
    // There is no need to handle a failed write, because the platform terminates the instance.
    else
      sync().then(
        () => event(report),
        () => {},
      );
  }

  /**
   * Whether to defer a batch's write by one turn of the event loop. On a self-hosted replica, a disk write
   * blocks the whole process, including outgoing messages. Deferring it lets the appends go out first, so
   * that a slow disk works in parallel with the followers' disks.
   */
  #shouldDeferWrite({ sendNow, persist, sendAfterPersist, committed, reads }: Ready<Command>): boolean {
    return (
      this.#writeMs > SLOW_WRITE_MS &&
      this.#options.configuration.hosts?.own !== undefined &&
      persist?.mustSync === true &&
      persist.snapshot === undefined &&
      sendNow.some(({ type }) => type === "append-request") &&
      sendAfterPersist.length + committed.length + reads.length === 0
    );
  }

  /**
   * Persists the deferred batch, if any. Call it before any other write, because batches must be written in
   * order.
   */
  #writeDeferred(): boolean {
    const unwritten = this.#unwritten;
    if (unwritten === undefined) return false;
    this.#unwritten = undefined;
    const { ready, written } = unwritten;
    this.#persist(ready);
    this.#options.raft.advance({ persisted: ready.sequence });
    written.resolve();
    return true;
  }

  /**
   * The last index that can be evicted from the log cache. It must be applied and, if we are the leader,
   * stored by every follower.
   *
   * We evict entries promptly, because a larger heap means longer garbage collection pauses.
   */
  get #releasable(): LogIndex {
    const { raft, applier } = this.#options;
    const { status } = raft;
    let index = applier.index;
    if (status.role !== "leader") return index;
    for (const { matched } of status.progress.values()) index = Math.min(index, matched);
    return index;
  }

  #persist({ persist }: Ready<Command>): boolean {
    const { store, applier, checkpoints } = this.#options;
    if (persist === undefined) return false;
    if (!persist.mustSync) {
      if (persist.hardState) store.hint(persist.hardState);
      return false;
    }
    store.write(persist);
    if (persist.snapshot) {
      // Transfers that we were serving refer to the old tables.
      checkpoints.sender.abortAll();
      applier.restart();
    }
    return true;
  }
}
