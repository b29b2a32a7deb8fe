/**
 * Refreshes the isolate's token cache on behalf of one request. Concurrent requests share their queries. As
 * in `ObservationCache`, they poll for each other's results, because a canceled request's promises never
 * settle.
 */
import type { Problem } from "../../api/problem.ts";
import { sleep } from "../../runtime/timers.ts";
import { isRecent } from "../util/recent.ts";
import { type Found, type Group, type ProbeOptions, probeLeader } from "./find-leader.ts";
import { observeOnce } from "./replica-request.ts";
import type { TokenCache } from "./token-cache.ts";

/** How long the cache can be used for authentication after it was last confirmed. */
export const CONFIRMED_MS = 30_000;
/** The minimum interval between queries triggered by unknown tokens. */
const UNKNOWN_PERIOD_MS = 1_000;
/**
 * How long to keep trying to refresh the cache for an unknown token. The request can't succeed otherwise, so
 * we give distant replicas almost all of the client's timeout.
 */
const UNKNOWN_MS = 4_500;
/** After a query fails to reach a quorum, requests with known tokens skip the query for this long. */
const AFTER_FAILURE_MS = 5_000;
const REUSE_MS = 20_000;
const POLL_MS = 20;
const UNKNOWN_POLL_MS = 100;

export interface TokenRefresherOptions {
  readonly copy: TokenCache;
  readonly group: Group;
  readonly probe: ProbeOptions;
  /** Makes a linearizable read, which wakes the group. Resolves with the reason if it fails. */
  readonly read: () => Promise<Problem | undefined>;
}

export class TokenRefresher {
  readonly copy: TokenCache;
  readonly #options: TokenRefresherOptions;
  /**
   * This request's last probe. We keep it because the route handler may need the same probe, and every call
   * is billed.
   */
  #probe: { readonly beganAt: number; readonly found: Promise<Found | undefined> } | undefined;
  #reusesSince = 0;

  constructor(options: TokenRefresherOptions) {
    this.copy = options.copy;
    this.#options = options;
  }

  get isConfirmed(): boolean {
    return this.copy.isConfirmedSince(Date.now() - CONFIRMED_MS) && !this.copy.isOutdated;
  }

  /** Returns and clears this request's last probe, if it is still recent. */
  takeProbe(): Promise<Found | undefined> | undefined {
    const probe = this.#probe;
    this.#probe = undefined;
    return probe && isRecent(probe.beganAt, this.#options.probe.timeout_ms + UNKNOWN_PERIOD_MS)
      ? probe.found
      : undefined;
  }

  /** Queries the replicas if the cache isn't confirmed. It may still be unconfirmed afterward. */
  async renew(): Promise<void> {
    const { question } = this.copy;
    const { timeout_ms } = this.#options.probe;
    const began = Date.now();
    while (
      !this.isConfirmed &&
      !isRecent(question.failedAt, AFTER_FAILURE_MS) &&
      isRecent(began, timeout_ms)
    ) {
      if (!question.isOpen || !isRecent(question.beganAt, timeout_ms)) return this.#query(began, timeout_ms);
      await sleep(POLL_MS);
    }
  }

  /**
   * Tries to refresh the cache, and returns whether it now has every change that was committed before this
   * call.
   * @param isEnough Return true from this to stop waiting early.
   */
  async catchUp(isEnough: () => boolean = () => false): Promise<boolean> {
    const { copy, probe } = this.#options;
    const began = Date.now();
    while (!copy.isConfirmedSince(began) && !isEnough() && isRecent(began, UNKNOWN_MS)) {
      if (isRecent(copy.question.beganAt, UNKNOWN_PERIOD_MS)) await sleep(UNKNOWN_POLL_MS);
      else await this.#query(began, Math.min(probe.timeout_ms, began + UNKNOWN_MS - Date.now()));
    }
    return copy.isConfirmedSince(began);
  }

  /**
   * Confirms the cache through the leader, for when this router can't reach a quorum itself. Call it only for
   * a valid token.
   */
  async askLeader(isEnough = (): boolean => this.isConfirmed): Promise<Problem | undefined> {
    const began = Date.now();
    let response: { readonly failure: Problem | undefined } | undefined;
    const reading = this.#options.read().then((failure) => {
      response = { failure };
    });
    // Keep checking while we wait, because late responses to the previous probe may confirm the cache first.
    while (response === undefined && !isEnough()) await Promise.race([reading, sleep(UNKNOWN_POLL_MS)]);
    await this.#load(began);
    return response?.failure;
  }

  /**
   * Probes the replicas, and downloads the table if it has changed.
   * @param since Responses to any query sent since this time count, including late ones from distant
   *   replicas.
   */
  async #query(since: number, timeoutMs: number): Promise<void> {
    const { copy, group, probe } = this.#options;
    const beganAt = Date.now();
    // Probes reuse the request's in-flight calls. Discard old ones, because in a long-lived stream they may
    // date from an outage that ended long ago.
    if (!isRecent(this.#reusesSince, REUSE_MS)) {
      if (this.#reusesSince > 0) group.openProbes.clear();
      this.#reusesSince = beganAt;
    }
    Object.assign(copy.question, { beganAt, isOpen: true });
    const majority = Promise.withResolvers<void>();
    const onResponse = (): void => void (copy.hasMajoritySince(since) && majority.resolve());
    const found = probeLeader(group, { ...probe, timeout_ms: timeoutMs }, onResponse);
    this.#probe = { beganAt, found };
    await Promise.race([found, majority.promise]);
    await this.#load(since);
    copy.question.isOpen = false;
    copy.question.failedAt = copy.isConfirmedSince(since) ? Number.NEGATIVE_INFINITY : Date.now();
  }

  /**
   * Downloads the newest table that any replica has reported. We do this even without a quorum, because the
   * local replica may know of a revocation.
   */
  async #load(since: number): Promise<void> {
    const { copy, group, probe } = this.#options;
    // The table can be 2 MB, so only one request downloads it while the others wait.
    const began = Date.now();
    while (copy.newestSince(since)?.isNewer && isRecent(copy.question.loadingSince, UNKNOWN_MS)) {
      if (!isRecent(began, UNKNOWN_MS)) return;
      await sleep(POLL_MS);
    }
    const newest = copy.newestSince(since);
    if (newest === undefined) return;
    if (newest.isNewer) {
      copy.question.loadingSince = Date.now();
      const options = { request_id: probe.request_id, timeout_ms: UNKNOWN_MS };
      const table = await observeOnce(group.transport, newest.name, "tokens", options);
      copy.question.loadingSince = Number.NEGATIVE_INFINITY;
      if (table.type !== "answer") return;
      copy.load(table.value);
    }
    copy.isLoaded = true;
  }
}
