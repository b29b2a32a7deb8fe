/**
 * Applies committed entries to the state machine, in order and each once.
 *
 * All replicas skip an entry that the state machine fails to apply: it throws on every replica, because it depends on the log alone.
 * The changes that it had made by then cannot be undone, so the state is rebuilt from the newest checkpoint and the log. Errors
 * of storage, memory or stack may happen on one replica alone, and end its instance.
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
import { RecentDigests } from "./recent-digests.ts";
import { WorkTimes } from "./work-times.ts";

/** So many bytes of the log are read at once when the state is rebuilt. */
const REPLAY_BYTES = 1024 * 1024;

export interface ApplyEvents {
  /** A command was applied or skipped. */
  readonly onOutcome: (applied: Applied) => void;
  /** The state includes this entry, also if it was skipped. */
  readonly onApplied: (entry: LogEntry) => void;
  /** The state machine threw `error` for this entry. Called after `onApplied`. */
  readonly onSkipped: (entry: LogEntry, error: Error) => void;
}

function rolesOf({ voters, learners }: Membership): readonly MemberRole[] {
  const of = (ids: readonly string[], role: MemberRole["role"]): readonly MemberRole[] =>
    ids.map((replica_id) => ({ replica_id, node_id: nameOf(replica_id), role }));
  return [...of(voters, "voter"), ...of(learners, "learner")];
}

/** V8's errors when this replica has too little memory or stack; others may have enough. */
function isOfMemoryOrStack(error: Error): boolean {
  return error instanceof RangeError && /call stack|allocat/i.test(error.message);
}

export class Applier {
  readonly times: WorkTimes;
  readonly digests = new RecentDigests();
  readonly #store: Store;
  readonly #founded: Membership;
  #stateMachine: StateMachine | undefined;
  #index = 0;
  /** Entries that were skipped, from the store's checkpoint on. */
  #skipped: readonly number[] = [];

  /**
   * Starts with the state of the store's checkpoint: later entries have to be applied.
   *
   * @param founded the members before the first entry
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

  /** The state includes every entry up to here. */
  get index(): number {
    return this.#index;
  }

  /** Whether a skipped entry is in no checkpoint: after a restart the state machine would fail at it again. */
  get hasSkipped(): boolean {
    const last = this.#skipped.at(-1);
    return last !== undefined && last > this.#checkpointIndex;
  }

  get #checkpointIndex(): number {
    return this.#store.checkpoint?.last.index ?? 0;
  }

  /** Returns to the state of the store's checkpoint, which may be another replica's by now. */
  restart(): void {
    // The old state is released first, because there is no memory for two.
    this.#stateMachine = undefined;
    this.#stateMachine = createStateMachine({ records: this.#store.openRecords() });
    this.#stateMachine.configure(rolesOf(this.#founded), 0);
    this.#advanceTo(this.#checkpointIndex);
  }

  /** Rebuilds the state from the store's checkpoint and the log up to `last`. Outcomes are not reported again. */
  replay(last = this.#index, passed: (index: number) => void = () => {}): void {
    this.#skipped = [];
    this.restart();
    for (const entry of this.#entriesUpTo(last)) {
      this.#applyOrSkip(entry);
      this.#advanceTo(entry.index);
      passed(entry.index);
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
      // The entry itself will fail again, and is skipped then.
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
      this.#skipped = [...this.#skipped.filter((index) => index > this.#checkpointIndex), entry.index];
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

  /** Restores the checkpoint and applies the log again up to `last`. Entries that were skipped before are skipped again. */
  #rebuild(last: number): void {
    this.restart();
    for (const entry of this.#entriesUpTo(last)) {
      if (this.#skipped.includes(entry.index)) this.stateMachine.skip(entry);
      else this.#applyEntry(entry);
      this.#advanceTo(entry.index);
    }
  }

  *#entriesUpTo(last: number): Iterable<LogEntry> {
    for (let next = this.#index + 1; next <= last; ) {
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

  /** Returns the error if the state machine itself threw it, as it will on all replicas. Any other error is thrown again. */
  #stateMachineError(error: unknown): Error {
    if (!(error instanceof Error) || error instanceof UnknownCommand) throw error;
    if (this.#store.records.threw(error) || isOfMemoryOrStack(error)) throw error;
    return error;
  }

  #outcomeOf({ index, term, time }: LogEntry, { outcome, replayed }: Result): Applied {
    const applied: Applied = { type: "applied", index, term, outcome, replayed };
    this.times.observe(this.stateMachine, applied, time);
    return applied;
  }
}
