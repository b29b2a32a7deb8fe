/**
 * Failures of a replica. Each ends its instance, so they are stored. A replica that fails several times in a row at the same log
 * entry stays up without taking part, reports the reason, and tries again once a minute. Restarting in a loop would take
 * processor time from the other replicas, and health checks would not see the reason.
 */
import { VERSION } from "../../config/version.ts";
import type { Unavailable } from "../../protocol/rpc.ts";
import type { LogIndex } from "../../raft/index.ts";
import { RULES_VERSION } from "../../state-machine/rules.ts";
import { fullDiskReason } from "./full-disk.ts";
import type { Failure, Store } from "./store.ts";

const FAILURES_MAX = 3;
const PAUSE_MS = 60_000;
/** A failure at the same log entry that comes later than this has another cause. */
const FORGOTTEN_MS = 600_000;
const REASON_CHARACTERS_MAX = 300;

/** Identifies this version of the code, because failures of other versions do not count. */
const CODE = `${VERSION}, rules ${RULES_VERSION}`;

export class FailureRecord {
  readonly #store: Store;
  readonly #now: () => number;

  constructor(store: Store, now: () => number) {
    this.#store = store;
    this.#now = now;
  }

  /** A failure in the future is not recent either: the wall clock went back. */
  #age({ at }: Failure): number {
    return Math.abs(this.#now() - at);
  }

  /** The last failure, if it still counts. */
  get #last(): Failure | undefined {
    const { failure } = this.#store;
    return failure?.code === CODE && this.#age(failure) < FORGOTTEN_MS ? failure : undefined;
  }

  /** Why this replica must not be started now. */
  get reason(): string | undefined {
    const last = this.#last;
    if (last === undefined || last.count < FAILURES_MAX || this.#age(last) >= PAUSE_MS)
      return fullDiskReason(this.#now());
    const { count, index, error, at } = last;
    const next = new Date(at + PAUSE_MS).toISOString();
    return `this replica has failed ${count} times in a row after log entry ${index}: ${error}. It is offline until its next retry at ${next}`;
  }

  get declined(): Unavailable | undefined {
    const { reason } = this;
    if (reason === undefined) return undefined;
    return { type: "unavailable", code: "replica-failed", detail: reason, retry_after_ms: 10_000 };
  }

  /** @param index the last entry that was applied: at a later one it is another failure */
  add(index: LogIndex, error: string): void {
    const last = this.#last;
    const count = last !== undefined && index <= last.index ? last.count + 1 : 1;
    const [text = ""] = error.split("\n");
    this.#store.failure = {
      index,
      count,
      at: this.#now(),
      error: text.slice(0, REASON_CHARACTERS_MAX),
      code: CODE,
    };
  }
}
