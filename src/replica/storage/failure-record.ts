/**
 * Protects a replica from crash loops. Each failure terminates the instance, so we record failures in
 * storage. After several in a row at the same log entry, the replica stays up without starting its engine,
 * reports the error, and retries once a minute. A crash loop would take CPU time from the other replicas, and
 * hide the error from health checks.
 */
import { VERSION } from "../../config/version.ts";
import type { Unavailable } from "../../protocol/rpc.ts";
import type { LogIndex } from "../../raft/index.ts";
import { RULES_VERSION } from "../../state-machine/rules.ts";
import { fullDiskReason } from "./full-disk.ts";
import type { Failure, Store } from "./store.ts";

const FAILURES_MAX = 3;
const RETRY_DELAY_MS = 60_000;
/** Failures that are further apart than this are treated as unrelated, even at the same log entry. */
const FAILURE_EXPIRY_MS = 600_000;
const REASON_CHARACTERS_MAX = 300;

/** Identifies the running release, so that we ignore failures recorded by a different one. */
const RELEASE = `${VERSION}, rules ${RULES_VERSION}`;

export class FailureRecord {
  readonly #store: Store;
  readonly #now: () => number;

  constructor(store: Store, now: () => number) {
    this.#store = store;
    this.#now = now;
  }

  /**
   * Returns a failure's age. We use the absolute value so that it doesn't stay recent if the clock is set
   * back.
   */
  #age({ at }: Failure): number {
    return Math.abs(this.#now() - at);
  }

  /** The last failure, if it is recent and from this release. */
  get #last(): Failure | undefined {
    const { failure } = this.#store;
    return failure?.code === RELEASE && this.#age(failure) < FAILURE_EXPIRY_MS ? failure : undefined;
  }

  /** The reason why the engine must not be started right now, if any. */
  get reason(): string | undefined {
    const last = this.#last;
    if (last === undefined || last.count < FAILURES_MAX || this.#age(last) >= RETRY_DELAY_MS)
      return fullDiskReason(this.#now());
    const { count, index, error, at } = last;
    const next = new Date(at + RETRY_DELAY_MS).toISOString();
    return `this replica has failed ${count} times in a row after log entry ${index}: ${error}. It is offline until its next retry at ${next}`;
  }

  get declined(): Unavailable | undefined {
    const { reason } = this;
    if (reason === undefined) return undefined;
    return { type: "unavailable", code: "replica-failed", detail: reason, retry_after_ms: 10_000 };
  }

  /**
   * Records a failure.
   *
   * @param index The last applied index. If it has advanced since the previous failure, the count restarts.
   */
  add(index: LogIndex, error: string): void {
    const last = this.#last;
    const count = last !== undefined && index <= last.index ? last.count + 1 : 1;
    const [text = ""] = error.split("\n");
    this.#store.failure = {
      index,
      count,
      at: this.#now(),
      error: text.slice(0, REASON_CHARACTERS_MAX),
      code: RELEASE,
    };
  }
}
