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
import { toDeclined } from "./raft-node.ts";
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
  #request: Promise<Grant> | undefined;
  #nextRequest: Promise<Grant> | undefined;
  /** The number of reads that are waiting for the leader's response. */
  #awaitingLeader = 0;
  #closedWith: Declined | undefined;

  constructor(options: ReadIndexOptions) {
    this.#options = options;
  }

  grant(): Promise<Grant> {
    return this.#options.raft.status.role === "leader" ? this.grantAsLeader() : this.#grantAsFollower();
  }

  grantAsLeader(requester?: Requester): Promise<Grant> {
    const { raft, store, event, notLeader } = this.#options;
    store.assertCurrentInstance();
    if (this.#closedWith !== undefined) return Promise.resolve(this.#closedWith);
    if (this.#isFull) return Promise.resolve(TOO_MANY);
    const id = String(++this.#count);
    return new Promise((resolve) => {
      this.#rounds.set(id, resolve);
      event(() => {
        const outcome = raft.readIndex(id, requester);
        if (outcome.type === "refused") this.#resolve(id, toDeclined(outcome.refusal, notLeader()));
      });
    });
  }

  /** Resolves a read that the Raft core has granted or aborted. */
  confirmed(result: ReadResult, term: number): void {
    const { id } = result;
    this.#resolve(
      id,
      result.type === "granted" ? { type: "granted", index: result.index } : { type: "not-leader", term },
    );
  }

  #resolve(id: string, grant: Grant): void {
    this.#rounds.get(id)?.(grant);
    this.#rounds.delete(id);
  }

  async #grantAsFollower(): Promise<Grant> {
    if (this.#isFull) return TOO_MANY;
    this.#awaitingLeader++;
    try {
      return await this.#shareRequest();
    } finally {
      this.#awaitingLeader--;
    }
  }

  /**
   * Whether too many reads are pending. This includes reads that have their index but are still waiting for
   * it to be applied.
   */
  get #isFull(): boolean {
    return this.#rounds.size + this.#awaitingLeader + this.#waiting.length >= READS_WAITING_MAX;
  }

  /**
   * Requests a read index from the leader, batching concurrent reads. A read can't join a request that is
   * already in flight, because the leader may have granted it before the read arrived.
   */
  #shareRequest(): Promise<Grant> {
    if (this.#nextRequest) return this.#nextRequest;
    const send = (): Promise<Grant> => {
      this.#nextRequest = undefined;
      // The leader trusts the term that we send, so make sure that we haven't been replaced by a newer
      // instance with a later term.
      this.#options.store.assertCurrentInstance();
      const request = this.#options.askLeader().finally(() => {
        if (this.#request === request) this.#request = undefined;
      });
      this.#request = request;
      return request;
    };
    if (!this.#request) return send();
    const next = this.#request.then(send, send);
    this.#nextRequest = next;
    return next;
  }

  /** Resolves true when `index` is applied here, false when that takes longer than `timeoutMs`. */
  waitUntilApplied(index: number, timeoutMs: number): Promise<boolean> {
    if (this.#options.raft.status.applied >= index) return Promise.resolve(true);
    return new Promise((resolve) => {
      const waiter = {
        index,
        resolve: (applied: boolean) => {
          cancel();
          resolve(applied);
        },
      };
      const cancel = this.#timeouts.add(timeoutMs, () => {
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

  close(response: Declined): void {
    this.#closedWith = response;
    for (const id of [...this.#rounds.keys()]) this.#resolve(id, response);
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const waiter of waiting) waiter.resolve(false);
  }
}
