/**
 * Linearizable reads. A leader confirms by a quorum round that begins after the read has arrived that it still leads. A
 * follower asks the leader for an index, which needs no round in a group of three, and answers from its own state once it has
 * applied that entry. Reads that arrive while a follower's question is on its way share the next question.
 */

import type { Declined } from "../../protocol/rpc.ts";
import type { Raft, ReadResult, Requester } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { Store } from "../storage/store.ts";
import { declinedBy } from "./raft-node.ts";
import { Timeouts } from "./timeouts.ts";

/** A read is linearizable if the state that it sees includes the entry at `index`. */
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
  /** Runs `input` as an event of the replica. */
  readonly event: (input: () => void) => void;
  readonly askLeader: () => Promise<Grant>;
  readonly notLeader: () => Declined;
}

export class ReadIndex {
  readonly #options: ReadIndexOptions;
  /** Quorum rounds of this leader, by id. */
  readonly #rounds = new Map<string, (grant: Grant) => void>();
  #count = 0;
  readonly #timeouts = new Timeouts();
  #waiting: { readonly index: number; readonly resolve: (applied: boolean) => void }[] = [];
  #question: Promise<Grant> | undefined;
  #nextQuestion: Promise<Grant> | undefined;
  /** Reads that wait for the leader's answer. */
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

  /** A quorum round has ended. */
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

  /** Reads that were granted count too, because a read first asks for an index and then waits for entries. */
  get #isFull(): boolean {
    return this.#rounds.size + this.#asking + this.#waiting.length >= READS_WAITING_MAX;
  }

  /** The leader may have granted the question under way before this read arrived, so the read joins the next one. */
  #shareQuestion(): Promise<Grant> {
    if (this.#nextQuestion) return this.#nextQuestion;
    const ask = (): Promise<Grant> => {
      this.#nextQuestion = undefined;
      // The leader relies on the term of this replica. A newer instance may be in a later one.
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

  /** Entries up to `index` have been applied. */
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
