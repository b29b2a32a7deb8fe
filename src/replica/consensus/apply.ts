/**
 * Applies committed entries to the state machine, in order and exactly once.
 *
 * The state machine is deterministic, so an entry that makes it throw does so on every replica, and they all
 * skip that entry. Its partial changes can't be undone, so we rebuild the state from the latest checkpoint
 * and the log. Storage errors, out-of-memory errors and stack overflows may affect only one replica, so they
 * terminate its instance instead.
 */

import type { LogEntry } from "../../protocol/codec.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Applied } from "../../protocol/rpc.ts";
import type { Membership } from "../../raft/index.ts";
import {
  createStateMachine,
  type MemberRole,
  type Applied as Result,
  type StateMachine,
  UnknownCommand,
} from "../../state-machine/index.ts";
import type { Store } from "../storage/store.ts";
import { WorkTimes } from "../work-times.ts";
import { RecentDigests } from "./recent-digests.ts";

/** How much of the log to read at a time when rebuilding the state. */
const REPLAY_BYTES = 1024 * 1024;

export interface ApplyEvents {
  /** Called with the outcome of each command, whether it was applied or skipped. */
  readonly onOutcome: (applied: Applied) => void;
  /** Called after each entry, including skipped ones, once the state reflects it. */
  readonly onApplied: (entry: LogEntry) => void;
  /** Called after `onApplied` if the entry was skipped because the state machine threw `error`. */
  readonly onSkipped: (entry: LogEntry, error: Error) => void;
}

function rolesOf({ voters, learners }: Membership): readonly MemberRole[] {
  const of = (ids: readonly string[], role: MemberRole["role"]): readonly MemberRole[] =>
    ids.map((replicaId) => ({ replica_id: replicaId, node_id: nameOf(replicaId), role }));
  return [...of(voters, "voter"), ...of(learners, "learner")];
}

/** Whether V8 ran out of memory or stack space, which might not happen on other replicas. */
function isOutOfMemoryOrStack(error: Error): boolean {
  return error instanceof RangeError && /call stack|allocat/i.test(error.message);
}

export class Applier {
  readonly times: WorkTimes;
  readonly digests = new RecentDigests();
  readonly #store: Store;
  readonly #founded: Membership;
  #stateMachine: StateMachine | undefined;
  #index = 0;
  /** The indexes of the entries skipped since the last checkpoint. */
  #skipped: readonly number[] = [];

  /**
   * Loads the state from the store's checkpoint. The caller must apply any later entries.
   *
   * @param founded The cluster's initial members.
   */
  constructor(store: Store, founded: Membership) {
    this.times = new WorkTimes(store.state("metrics")?.index ?? 0);
    this.#store = store;
    this.#founded = founded;
    this.restart();
  }

  get stateMachine(): StateMachine {
    if (this.#stateMachine === undefined) throw new Error("the state is being built");
    return this.#stateMachine;
  }

  /** The index of the last applied entry. */
  get index(): number {
    return this.#index;
  }

  /**
   * Whether an entry has been skipped since the last checkpoint. If so, it would fail again after a restart.
   */
  get hasSkipped(): boolean {
    const last = this.#skipped.at(-1);
    return last !== undefined && last > this.#store.checkpointIndex;
  }

  /** Resets the state to the store's checkpoint, which may have come from another replica's snapshot. */
  restart(): void {
    // Release the old state first, because there isn't enough memory for two copies.
    this.#stateMachine = undefined;
    this.#stateMachine = createStateMachine({ records: this.#store.openRecords() });
    this.#stateMachine.configure(rolesOf(this.#founded), 0);
    this.#advanceTo(this.#store.checkpointIndex);
  }

  /**
   * Rebuilds the state from the store's checkpoint and the log up to `last`. Outcomes are not reported again.
   */
  replay(last = this.#index, onReplayed: (index: number) => void = () => {}): void {
    this.#skipped = [];
    this.restart();
    for (const entry of this.#entriesUpTo(last)) {
      this.#applyOrSkip(entry);
      this.#advanceTo(entry.index);
      onReplayed(entry.index);
    }
  }

  apply(entries: readonly LogEntry[], events: ApplyEvents): void {
    this.#prefetch(entries);
    for (const entry of entries) {
      const { result, error } = this.#applyOrSkip(entry);
      if (result !== undefined) events.onOutcome(this.#outcomeOf(entry, result));
      this.#advanceTo(entry.index);
      events.onApplied(entry);
      if (error !== undefined) events.onSkipped(entry, error);
    }
  }

  #prefetch(entries: readonly LogEntry[]): void {
    const commands = entries.flatMap((entry) => (entry.type === "command" ? entry.command : []));
    try {
      this.stateMachine.prefetch(commands);
    } catch (error) {
      // Ignore state machine errors here. The entry will fail again when it is applied, and we skip it then.
      this.#stateMachineError(error);
    }
  }

  #applyOrSkip(entry: LogEntry): { readonly result: Result | undefined; readonly error?: Error } {
    try {
      return { result: this.#applyEntry(entry) };
    } catch (thrown) {
      const error = this.#stateMachineError(thrown);
      this.#rebuild(entry.index - 1);
      const result = this.stateMachine.skip(entry);
      this.#skipped = [...this.#skipped.filter((index) => index > this.#store.checkpointIndex), entry.index];
      return { result: entry.type === "command" ? result : undefined, error };
    }
  }

  #applyEntry(entry: LogEntry): Result | undefined {
    if (entry.type === "command") return this.stateMachine.apply(entry.command, entry);
    if (entry.type === "configuration" && entry.configuration.type === "stable")
      this.stateMachine.configure(rolesOf(entry.configuration), entry.index, entry.time);
    if (entry.type === "barrier" && entry.leader !== undefined)
      this.stateMachine.elected(nameOf(entry.leader), entry);
    return undefined;
  }

  /**
   * Restores the checkpoint and applies the log again up to `last`. Entries that were skipped before are
   * skipped again.
   */
  #rebuild(last: number): void {
    this.restart();
    for (const entry of this.#entriesUpTo(last)) {
      if (this.#skipped.includes(entry.index)) this.stateMachine.skip(entry);
      else this.#applyEntry(entry);
      this.#advanceTo(entry.index);
    }
  }

  *#entriesUpTo(last: number): Iterable<LogEntry> {
    for (let next = this.#index + 1; next <= last;) {
      const entries = this.#store.log.read(next, last + 1, REPLAY_BYTES);
      if (entries[0]?.index !== next)
        throw new Error(`the log has no entry ${next}, which no checkpoint includes`);
      yield* entries;
      next += entries.length;
    }
  }

  #advanceTo(index: number): void {
    this.#index = index;
    this.digests.add(index, this.stateMachine.digest);
  }

  /**
   * Returns the error if it came from the state machine's own logic, and so occurs on every replica. Rethrows
   * anything else.
   */
  #stateMachineError(error: unknown): Error {
    if (!(error instanceof Error) || error instanceof UnknownCommand) throw error;
    if (this.#store.errors.includes(error) || isOutOfMemoryOrStack(error)) throw error;
    return error;
  }

  #outcomeOf({ index, term, time }: LogEntry, { outcome, replayed }: Result): Applied {
    const applied: Applied = { type: "applied", index, term, outcome, replayed };
    this.times.observe(this.stateMachine, applied, time);
    return applied;
  }
}
