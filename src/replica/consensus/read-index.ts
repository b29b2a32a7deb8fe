/**
 * Serves linearizable reads.
 *
 * The leader confirms its leadership with a quorum round that starts after the read arrives. A follower
 * instead requests a read index from the leader, and serves the read locally once it has applied that entry.
 * In a three-replica cluster, that needs no round. Reads that arrive while a follower's request is in flight
 * all share the next request.
 */

import type { Declined } from "../../protocol/rpc.ts";
import type { Raft, ReadResult, Requester } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { Store } from "../storage/store.ts";
import { declinedBy } from "./raft-node.ts";
import { Timeouts } from "./timeouts.ts";

/**
 * The result of requesting a read index. A granted read is linearizable once the entry at `index` has been
 * applied.
 */
export type Grant = { readonly type: "granted"; readonly index: number } | Declined;

const READS_WAITING_MAX = 10_000;

const TOO_MANY: Declined = {
  type: "unavailable",
  code: "overloaded",
  detail: `${READS_WAITING_MAX} reads are waiting on this replica; try again shortly`,
  retry_after_ms: 1000,
};

export interface ReadIndexOptions {
  readonly raft: Raft<Command>;
  readonly store: Store;
  /** Runs `input` as one event in the replica's engine. */
  readonly event: (input: () => void) => void;
  readonly askLeader: () => Promise<Grant>;
  readonly notLeader: () => Declined;
}

export class ReadIndex {
  readonly #options: ReadIndexOptions;
  /** The callbacks of reads that are waiting for a quorum round, keyed by read ID. */
  readonly #rounds = new Map<string, (grant: Grant) => void>();
  #count = 0;
  readonly #timeouts = new Timeouts();
  #waiting: { readonly index: number; readonly resolve: (applied: boolean) => void }[] = [];
  #question: Promise<Grant> | undefined;
  #nextQuestion: Promise<Grant> | undefined;
  /** The number of reads that are waiting for the leader's response. */
  #asking = 0;
  #closed_with: Declined | undefined;

  constructor(options: ReadIndexOptions) {
    this.#options = options;
  }

  grant(): Promise<Grant> {
    return this.#options.raft.status.role === "leader" ? this.grantAsLeader() : this.#grantAsFollower();
  }

  grantAsLeader(requester?: Requester): Promise<Grant> {
    const { raft, store, event, notLeader } = this.#options;
    store.assertCurrentInstance();
    if (this.#closed_with !== undefined) return Promise.resolve(this.#closed_with);
    if (this.#isFull) return Promise.resolve(TOO_MANY);
    const id = String(++this.#count);
    return new Promise((resolve) => {
      this.#rounds.set(id, resolve);
      event(() => {
        const outcome = raft.readIndex(id, requester);
        if (outcome.type === "refused") this.#answer(id, declinedBy(outcome.refusal, notLeader()));
      });
    });
  }

  /** Resolves a read that the Raft core has granted or aborted. */
  confirmed(result: ReadResult, term: number): void {
    const { id } = result;
    this.#answer(
      id,
      result.type === "granted" ? { type: "granted", index: result.index } : { type: "not-leader", term },
    );
  }

  #answer(id: string, grant: Grant): void {
    this.#rounds.get(id)?.(grant);
    this.#rounds.delete(id);
  }

  async #grantAsFollower(): Promise<Grant> {
    if (this.#isFull) return TOO_MANY;
    this.#asking++;
    try {
      return await this.#shareQuestion();
    } finally {
      this.#asking--;
    }
  }

  /**
   * Whether too many reads are pending. This includes reads that have their index but are still waiting for
   * it to be applied.
   */
  get #isFull(): boolean {
    return this.#rounds.size + this.#asking + this.#waiting.length >= READS_WAITING_MAX;
  }

  /**
   * Requests a read index from the leader, batching concurrent reads. A read can't join a request that is
   * already in flight, because the leader may have granted it before the read arrived.
   */
  #shareQuestion(): Promise<Grant> {
    if (this.#nextQuestion) return this.#nextQuestion;
    const ask = (): Promise<Grant> => {
      this.#nextQuestion = undefined;
      // The leader trusts the term that we send, so make sure that we haven't been replaced by a newer
      // instance with a later term.
      this.#options.store.assertCurrentInstance();
      const question = this.#options.askLeader().finally(() => {
        if (this.#question === question) this.#question = undefined;
      });
      this.#question = question;
      return question;
    };
    if (!this.#question) return ask();
    const next = this.#question.then(ask, ask);
    this.#nextQuestion = next;
    return next;
  }

  /** Resolves true when `index` is applied here, false when that takes longer than `timeout_ms`. */
  waitUntilApplied(index: number, timeout_ms: number): Promise<boolean> {
    if (this.#options.raft.status.applied >= index) return Promise.resolve(true);
    return new Promise((resolve) => {
      const waiter = {
        index,
        resolve: (applied: boolean) => {
          cancel();
          resolve(applied);
        },
      };
      const cancel = this.#timeouts.add(timeout_ms, () => {
        this.#waiting = this.#waiting.filter((other) => other !== waiter);
        resolve(false);
      });
      this.#waiting.push(waiter);
    });
  }

  /** Releases the reads that were waiting for entries up to `index`. */
  applied(index: number): void {
    if (this.#waiting.length === 0) return;
    const due = this.#waiting.filter((waiter) => waiter.index <= index);
    if (due.length === 0) return;
    this.#waiting = this.#waiting.filter((waiter) => waiter.index > index);
    for (const waiter of due) waiter.resolve(true);
  }

  close(answer: Declined): void {
    this.#closed_with = answer;
    for (const id of [...this.#rounds.keys()]) this.#answer(id, answer);
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const waiter of waiting) waiter.resolve(false);
  }
}
