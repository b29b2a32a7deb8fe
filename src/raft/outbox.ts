/**
 * Collects the pending writes, messages and read results, and passes them to the host in numbered batches.
 */
import type { RaftLog } from "./log.ts";
import type { Message, SnapshotDescriptor } from "./messages.ts";
import type { HardState, Persist, ReadResult, Ready } from "./raft.ts";

export class Outbox<Command> {
  #sequence = 0;
  /** The latest hard state that was passed to the host. */
  #handedOut: HardState;
  /** The hard states that the host is still persisting. */
  #writing: { readonly sequence: number; readonly hardState: HardState }[] = [];
  #snapshot: SnapshotDescriptor | undefined;
  #sendNow: Message<Command>[] = [];
  #sendAfterPersist: Message<Command>[] = [];
  #reads: ReadResult[] = [];

  constructor(stored: HardState) {
    this.#handedOut = stored;
  }

  /** Queues a message that can be sent without waiting for this replica's writes to become durable. */
  sendNow(message: Message<Command>): void {
    this.#sendNow.push(message);
  }

  /** Queues a message that may only be sent once the current state is durable. */
  sendAfterPersist(message: Message<Command>): void {
    this.#sendAfterPersist.push(message);
  }

  install(snapshot: SnapshotDescriptor): void {
    this.#snapshot = snapshot;
  }

  answerReads(results: readonly ReadResult[]): void {
    this.#reads.push(...results);
  }

  /** The next batch, or `undefined` if there is nothing to do. */
  take(log: RaftLog<Command>, hardState: HardState, committedBytes: number): Ready<Command> | undefined {
    const sequence = this.#sequence + 1;
    const persist = this.#persist(log, hardState, sequence);
    const committed = log.takeCommitted(committedBytes);
    const messages = this.#sendNow.length + this.#sendAfterPersist.length;
    if (persist === undefined && messages + committed.length + this.#reads.length === 0) return undefined;

    this.#sequence = sequence;
    const ready: Ready<Command> = {
      sequence,
      sendNow: this.#sendNow,
      ...(persist !== undefined && { persist }),
      sendAfterPersist: this.#sendAfterPersist,
      committed,
      reads: this.#reads,
    };
    this.#sendNow = [];
    this.#sendAfterPersist = [];
    this.#reads = [];
    return ready;
  }

  /** Marks all batches up to `sequence` as durable. Returns the latest hard state among them, if any. */
  persisted(sequence: number): HardState | undefined {
    if (sequence > this.#sequence) {
      throw new Error(`batch ${sequence} cannot be durable: ${this.#sequence} were taken`);
    }
    let durable: HardState | undefined;
    while ((this.#writing[0]?.sequence ?? Number.POSITIVE_INFINITY) <= sequence) {
      durable = this.#writing.shift()?.hardState;
    }
    return durable;
  }

  #persist(log: RaftLog<Command>, hardState: HardState, sequence: number): Persist<Command> | undefined {
    const before = this.#handedOut;
    const entries = log.takeUnwritten(sequence);
    const snapshot = this.#snapshot;
    this.#snapshot = undefined;
    const binding = hardState.term !== before.term || hardState.vote !== before.vote;
    const changed = binding || hardState.commit !== before.commit || hardState.leader !== before.leader;
    const mustSync = binding || entries.length > 0 || snapshot !== undefined;
    if (!mustSync && !changed) return undefined;
    if (changed) {
      this.#handedOut = hardState;
      this.#writing.push({ sequence, hardState });
    }
    return {
      ...(snapshot !== undefined && { snapshot }),
      entries,
      ...(changed && { hardState }),
      mustSync,
    };
  }
}
