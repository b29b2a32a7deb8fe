/**
 * One request's ways to bring the isolate's copy of the tokens up to date. Requests share their questions. As in `ObservationCache`, a
 * request polls for another one's answer, because the promise of a cancelled request never settles.
 */
import type { Problem } from "../../api/problem.ts";
import { sleep } from "../../protocol/sleep.ts";
import { isRecent } from "../recent.ts";
import { type Found, type Group, type ProbeOptions, probeLeader } from "./find-leader.ts";
import { observeOnce } from "./replica-request.ts";
import type { TokenCopy } from "./token-copy.ts";

/** A copy decides who gets in for this long after its confirmation. */
export const CONFIRMED_MS = 30_000;
/** Unknown tokens cause at most one question in this time. */
const UNKNOWN_PERIOD_MS = 1_000;
/** An unknown token has no other way in, so it waits for distant replicas almost as long as a client does. */
const UNKNOWN_MS = 4_500;
/** After a question without a majority, requests with known tokens go on without one for this long. */
const AFTER_FAILURE_MS = 5_000;
const REUSE_MS = 20_000;
const POLL_MS = 20;
const UNKNOWN_POLL_MS = 100;

export interface TokenQuestionsOptions {
  readonly copy: TokenCopy;
  readonly group: Group;
  readonly probe: ProbeOptions;
  /** Makes a linearizable read, which wakes the group. Resolves with the reason if it fails. */
  readonly read: () => Promise<Problem | undefined>;
}

export class TokenQuestions {
  readonly copy: TokenCopy;
  readonly #options: TokenQuestionsOptions;
  /** This request's last probe. Its handler may need the same, and each call is billed. */
  #probe: { readonly beganAt: number; readonly found: Promise<Found | undefined> } | undefined;
  #reusesSince = 0;

  constructor(options: TokenQuestionsOptions) {
    this.copy = options.copy;
    this.#options = options;
  }

  get isConfirmed(): boolean {
    return this.copy.isConfirmedSince(Date.now() - CONFIRMED_MS) && !this.copy.isOutdated;
  }

  /** Returns the probe that this request has just made, once. */
  takeProbe(): Promise<Found | undefined> | undefined {
    const probe = this.#probe;
    this.#probe = undefined;
    return probe && isRecent(probe.beganAt, this.#options.probe.timeout_ms + UNKNOWN_PERIOD_MS)
      ? probe.found
      : undefined;
  }

  /** Asks the replicas unless the copy is confirmed. It may remain unconfirmed. */
  async renew(): Promise<void> {
    const { question } = this.copy;
    const { timeout_ms } = this.#options.probe;
    const began = Date.now();
    while (
      !this.isConfirmed &&
      !isRecent(question.failedAt, AFTER_FAILURE_MS) &&
      isRecent(began, timeout_ms)
    ) {
      if (!question.isOpen || !isRecent(question.beganAt, timeout_ms)) return this.#ask(began, timeout_ms);
      await sleep(POLL_MS);
    }
  }

  /**
   * Returns whether the copy has all changes that were committed before this call.
   * @param isEnough ends the wait early
   */
  async catchUp(isEnough: () => boolean = () => false): Promise<boolean> {
    const { copy, probe } = this.#options;
    const began = Date.now();
    while (!copy.isConfirmedSince(began) && !isEnough() && isRecent(began, UNKNOWN_MS)) {
      if (isRecent(copy.question.beganAt, UNKNOWN_PERIOD_MS)) await sleep(UNKNOWN_POLL_MS);
      else await this.#ask(began, Math.min(probe.timeout_ms, began + UNKNOWN_MS - Date.now()));
    }
    return copy.isConfirmedSince(began);
  }

  /** Confirms the copy through the leader, for a router that does not hear a majority itself. Only a valid token may cause this. */
  async askLeader(isEnough = (): boolean => this.isConfirmed): Promise<Problem | undefined> {
    const began = Date.now();
    let answer: { readonly failure: Problem | undefined } | undefined;
    const reading = this.#options.read().then((failure) => {
      answer = { failure };
    });
    // Distant replicas may still answer the question before, which is sooner.
    while (answer === undefined && !isEnough()) await Promise.race([reading, sleep(UNKNOWN_POLL_MS)]);
    await this.#load(began);
    return answer?.failure;
  }

  /** @param since a distant replica may still answer an earlier question of this request, which counts too */
  async #ask(since: number, timeout_ms: number): Promise<void> {
    const { copy, group, probe } = this.#options;
    const beganAt = Date.now();
    // A probe reuses the open calls of its request. In a stream, these may be from an outage that is long over.
    if (!isRecent(this.#reusesSince, REUSE_MS)) {
      if (this.#reusesSince > 0) group.openProbes.clear();
      this.#reusesSince = beganAt;
    }
    Object.assign(copy.question, { beganAt, isOpen: true });
    const majority = Promise.withResolvers<void>();
    const onAnswer = (): void => void (copy.hasMajoritySince(since) && majority.resolve());
    const found = probeLeader(group, { ...probe, timeout_ms }, onAnswer);
    this.#probe = { beganAt, found };
    await Promise.race([found, majority.promise]);
    await this.#load(since);
    copy.question.isOpen = false;
    copy.question.failedAt = copy.isConfirmedSince(since) ? Number.NEGATIVE_INFINITY : Date.now();
  }

  /** Also without a majority: a host's own replica may know of a revocation. */
  async #load(since: number): Promise<void> {
    const { copy, group, probe } = this.#options;
    // The table can have 2 MB, so only one request downloads it.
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
