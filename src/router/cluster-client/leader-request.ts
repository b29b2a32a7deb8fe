/**
 * Brings one request to the replica that can answer it. A follower names the leader, which is called next. If a call fails or the
 * replica is stopped, the next replica is called. If an answer is overdue, all replicas are asked which of them leads, and a new
 * leader gets the same command as well. If no leader answers that question, the next one makes the others check it, because in an idle
 * group they would not notice its silence. Repeated commands have the same id, so they are applied once. A replica that the
 * platform reports as overloaded is not called again: the next one is asked, and if the way leads back, the client is told to wait.
 */
import { NODE_ID } from "../../api/members.ts";
import type { Declined, ReplicaName } from "../../protocol/rpc.ts";
import type { Attempt, AttemptResult } from "./call.ts";
import { type Found, type Group, knowLeader, noteReach, probeLeader } from "./find-leader.ts";
import type { Observed } from "./observation-cache.ts";
import { overloaded, type Unanswered } from "./problems.ts";

const OVERDUE_SLACK_MS = 100;
/** No call is repeated so shortly before the deadline. It would turn a clear refusal into an unknown outcome. */
const LAST_CALL_MS = 400;
const PROBE_MS_MIN = 250;
const PROBE_PAUSE_MS_MAX = 5_000;
/** The pause between probes until there is a leader that can commit. All requests of the isolate share the probes. */
const NO_LEADER_PAUSE_MS = 50;
/**
 * The pause between probes for reads and pulls that wait. There may be thousands, and their timers would take all the time of a
 * busy isolate.
 */
const WAITING_PAUSE_MS = 1_000;
/** A host that has reached no majority for this time gives requests up after one probe, so that their clients go to another host. */
const CUT_OFF_MS = 3_000;
const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 80;
const BACKOFF_GROWTH = 1.4;
const BACKOFF_FACTOR_MAX = 3;
/** With these codes a replica refuses all requests until an operator acts, or for a long time. */
const LASTING: ReadonlySet<string> = new Set(["storage-lost", "state-differs", "replica-failed", "removed"]);

/** The time that a request has left when an attempt is made. */
export interface TimeLeft {
  /** A poll that is repeated must not start its wait again: its client would be gone before the answer comes. */
  readonly wait_ms: number;
  /** The time that is left until the deadline. */
  readonly expires_in_ms: number;
}

export interface ForwardCall<Value> {
  readonly attempt: (replica: ReplicaName, left: TimeLeft) => Attempt<Value>;
  readonly request_id: string;
  /** When the request must be answered. */
  readonly deadline: number;
  /** Whether the call may have an effect even if no answer comes. */
  readonly writes: boolean;
  /** How long the replica may wait before it answers; within the deadline. */
  readonly wait_ms?: number;
  /** This replica is called first. If it is stopped, that is the answer. */
  readonly first?: ReplicaName;
  /** Only `first` is called. */
  readonly only?: boolean;
  /** Any replica can answer, also without a majority. */
  readonly stale?: boolean;
}

export type Forwarded<Value> =
  | { readonly type: "answer"; readonly value: Value; readonly replica: ReplicaName }
  | Unanswered;

type Place = NonNullable<Extract<Declined, { readonly type: "outcome-unknown" }>["place"]>;

type Wake<Value> =
  | { readonly type: "result"; readonly attempt: Attempt<Value>; readonly result: AttemptResult<Value> }
  | { readonly type: "probed"; readonly probe: Observed<Found | undefined> }
  | { readonly type: "timer" };

function timer(ms: number): { readonly done: Promise<{ readonly type: "timer" }>; cancel(): void } {
  const { promise, resolve } = Promise.withResolvers<{ readonly type: "timer" }>();
  const handle = setTimeout(() => resolve({ type: "timer" }), Math.max(0, ms));
  return { done: promise, cancel: () => clearTimeout(handle) };
}

export class Forwarding<Value> {
  readonly #group: Group;
  readonly #call: ForwardCall<Value>;
  readonly #startedAt = Date.now();
  /** The last reading of the clock, and how far the clock was set back since the request began. */
  #clock = { wall: this.#startedAt, back_ms: 0 };
  readonly #deadline: number;
  readonly #inFlight = new Map<ReplicaName, Attempt<Value>>();
  /** An attempt without an answer may have had an effect. */
  #maybeHappened = false;
  /** The log entry of the write, if it is known. */
  #place: Place | undefined;
  /** Redirects since the last pause. Replicas may name each other in circles. */
  #hops = 0;
  #failures = 0;
  #last: ReplicaName;
  /** The newest term with a leader that was known when {@link #last} was called. */
  #lastTerm = 0;
  #launchAt = Number.POSITIVE_INFINITY;
  #probeAt: number;
  #probePause_ms: number;
  #probing: Promise<Wake<Value>> | undefined;
  /** When the last probe began whose answer this request has seen. */
  #probedAt = 0;
  #declined: Extract<Declined, { readonly type: "unavailable" }> | undefined;
  #broken = "";
  /** What the last probe with an answer has shown, unless an attempt has failed since. */
  #hasLeader: boolean | undefined;
  /** The last probe got no answer of a leader. */
  #doubts = false;
  #givesUp = false;
  readonly #overloaded: ReplicaName[] = [];

  constructor(group: Group, call: ForwardCall<Value>) {
    this.#group = group;
    this.#call = call;
    this.#deadline = call.deadline;
    this.#last = call.first ?? group.hint.leader ?? group.names[0] ?? "";
    this.#probePause_ms = group.leader_stickiness_ms + OVERDUE_SLACK_MS;
    this.#probeAt = this.#now() + this.#probePause_ms;
  }

  async run(): Promise<Forwarded<Value>> {
    if (this.#now() >= this.#deadline) return this.#exhausted();
    this.#launch(this.#last);
    try {
      for (;;) {
        const wake = await this.#next();
        if (wake.type === "result") {
          this.#inFlight.delete(wake.attempt.replica);
          const conclusion = this.#onResult(wake.attempt.replica, wake.result);
          if (conclusion !== undefined) return conclusion;
        } else if (wake.type === "probed") {
          this.#onProbed(wake.probe);
        }
        const now = this.#now();
        if (now >= this.#deadline || this.#givesUp) return this.#exhausted();
        if (now >= this.#launchAt) {
          this.#hops = 0;
          this.#launch(this.#candidate());
        }
        if (this.#overloaded.includes(this.#last) && this.#inFlight.size === 0) return this.#backOff();
        if (now >= this.#probeAt && this.#probing === undefined) this.#probe();
      }
    } finally {
      for (const attempt of this.#inFlight.values()) attempt.abandon();
    }
  }

  /** A clock that is set back must not prolong a pause or a wait by as much. */
  #now(): number {
    const wall = Date.now();
    const back_ms = this.#clock.back_ms + Math.max(0, this.#clock.wall - wall);
    this.#clock = { wall, back_ms };
    return wall + back_ms;
  }

  #launch(replica: ReplicaName): void {
    this.#launchAt = Number.POSITIVE_INFINITY;
    this.#last = replica;
    this.#lastTerm = this.#group.hint.term;
    if (this.#inFlight.has(replica) || this.#overloaded.includes(replica)) return;
    const { wait_ms = 0 } = this.#call;
    const now = this.#now();
    if (this.#failures > 0 && this.#deadline - now < LAST_CALL_MS) return;
    const attempt = this.#call.attempt(replica, {
      wait_ms: Math.max(0, this.#startedAt + wait_ms - now),
      expires_in_ms: Math.max(0, this.#deadline - now),
    });
    if (this.#inFlight.size === 0) this.#probeAt = now + this.#probePause_ms;
    this.#inFlight.set(replica, attempt);
  }

  /** Waits for the result of an attempt or of a probe, or for the next timer. */
  async #next(): Promise<Wake<Value>> {
    const probeAt = this.#probing === undefined ? this.#probeAt : Number.POSITIVE_INFINITY;
    const wakeAt = Math.min(this.#deadline, this.#launchAt, probeAt);
    const alarm = timer(wakeAt - this.#now());
    const events: Promise<Wake<Value>>[] = [alarm.done];
    if (this.#probing !== undefined) events.push(this.#probing);
    for (const attempt of this.#inFlight.values()) {
      events.push(attempt.result.then((result): Wake<Value> => ({ type: "result", attempt, result })));
    }
    try {
      return await Promise.race(events);
    } finally {
      alarm.cancel();
    }
  }

  /** The answer to the request, if this result decides it. */
  #onResult(replica: ReplicaName, result: AttemptResult<Value>): Forwarded<Value> | undefined {
    const { hint } = this.#group;
    switch (result.type) {
      case "answer":
        // Followers answer reads as well.
        if (this.#call.writes) {
          hint.leader = replica;
          // Probes are impatient, so a host whose writes succeed may have seemed cut off.
          hint.cutOff = undefined;
        }
        return { type: "answer", value: result.value, replica };
      case "not-leader":
        this.#broken = "";
        if (hint.leader === replica) hint.leader = undefined;
        if (result.leader !== undefined) this.#follow(result.leader, replica, result.term);
        else this.#pause();
        return undefined;
      case "unavailable":
        // The leader has refused it. Another attempt would only add to its load.
        if ((result.code === "overloaded" || result.code === "too-large") && this.#nothingHappened)
          return result;
        // Such a refusal lasts longer than a request can wait.
        if (LASTING.has(result.code) && this.#call.only === true) return result;
        this.#declined = result;
        break;
      case "stopped":
        if (replica === this.#call.first && this.#nothingHappened) return { type: "stopped", replica };
        break;
      case "outcome-unknown":
        this.#maybeHappened = true;
        this.#place = result.place ?? this.#place;
        break;
      case "broken":
        if (result.overloaded !== undefined) {
          this.#maybeHappened ||= this.#call.writes && result.overloaded === "failed";
          this.#overloaded.push(replica);
          if (hint.leader === replica) hint.leader = undefined;
          this.#launch(this.#candidate());
          return undefined;
        }
        this.#broken = result.detail;
        if (this.#call.writes) this.#maybeHappened = true;
        break;
    }
    if (hint.leader === replica) hint.leader = undefined;
    this.#pause();
    return undefined;
  }

  #follow(leader: ReplicaName, from: ReplicaName, term: number): void {
    if (this.#call.only === true || leader === from || !NODE_ID.test(leader)) {
      this.#pause();
      return;
    }
    knowLeader(this.#group.hint, leader, term);
    if (this.#inFlight.has(leader)) return;
    if (this.#hops >= this.#group.names.length) {
      this.#pause();
      return;
    }
    this.#hops += 1;
    this.#group.log({ request_id: this.#call.request_id, message: "redirect", from, to: leader, term });
    this.#launch(leader);
  }

  /**
   * Schedules the next attempt after a growing pause with jitter, also while another attempt is in flight. It begins earlier if
   * a new leader is elected meanwhile.
   */
  #pause(): void {
    this.#probeAt = Math.min(this.#probeAt, this.#now());
    const factor = Math.min(BACKOFF_GROWTH ** this.#failures, BACKOFF_FACTOR_MAX);
    const jittered = BACKOFF_MS_MIN + Math.random() * (BACKOFF_MS_MAX - BACKOFF_MS_MIN);
    this.#failures += 1;
    this.#hasLeader = undefined;
    this.#launchAt = Math.min(this.#launchAt, this.#now() + jittered * factor);
  }

  /** The last known leader, or else the next replica in turn. */
  #candidate(): ReplicaName {
    const { names, hint } = this.#group;
    if (this.#call.only === true) return this.#last;
    if (hint.leader !== undefined && !this.#inFlight.has(hint.leader)) return hint.leader;
    const turn = names.indexOf(this.#last);
    for (let step = 1; step <= names.length; step++) {
      const name = names[(turn + step) % names.length];
      if (name !== undefined && !this.#inFlight.has(name)) return name;
    }
    return this.#last;
  }

  #probe(): void {
    this.#probeAt = Number.POSITIVE_INFINITY;
    const { only, request_id, writes, wait_ms = 0 } = this.#call;
    if (only === true) return;
    const { observations, leader_stickiness_ms } = this.#group;
    const timeout_ms = Math.max(leader_stickiness_ms, PROBE_MS_MIN);
    // The leader may be silent, so the others wait only for a short time for its answer.
    const grace_ms = leader_stickiness_ms / 6;
    const observe = () => probeLeader(this.#group, { request_id, timeout_ms, grace_ms, doubt: this.#doubts });
    const seen = this.#probedAt;
    // The silence of a request that waits is no sign of a failure, so its probes are rare. They are billed.
    const asked =
      wait_ms > 0 && (!writes || this.#failures === 0)
        ? observations.newerThan(seen, "leader", observe, WAITING_PAUSE_MS, WAITING_PAUSE_MS)
        : observations.newerThan(seen, "new leader", observe, NO_LEADER_PAUSE_MS);
    this.#probing = asked.then((probe) => ({ type: "probed", probe }));
  }

  #onProbed({ value: found, began }: Observed<Found | undefined>): void {
    this.#probing = undefined;
    this.#probedAt = began;
    const isCutOff = found === undefined || found.minority === true;
    const cutOff_ms = this.#group.onHost === true ? noteReach(this.#group.hint, isCutOff) : 0;
    const { stale = false } = this.#call;
    this.#givesUp = !stale && cutOff_ms >= CUT_OFF_MS;
    this.#doubts = isCutOff || !found.leads;
    const isReady = found?.ready === true;
    const leader = found?.leads === true ? found.name : found?.leader;
    const isAwaited = leader !== undefined && this.#inFlight.has(leader);
    if (found !== undefined) this.#hasLeader = isReady || (isAwaited && !isCutOff);
    if (this.#givesUp) return;
    // The leader can commit, so the next probe may come later.
    if (isReady && isAwaited) this.#probePause_ms = Math.min(this.#probePause_ms * 2, PROBE_PAUSE_MS_MAX);
    this.#probeAt = this.#now() + (isReady ? this.#probePause_ms : 0);
    if (stale && found?.minority === true) {
      this.#launch(found.name);
      return;
    }
    // Without an answer of the leader itself, the others may not know yet that it is gone.
    if (leader === undefined || (this.#inFlight.size === 0 && !isReady)) return;
    knowLeader(this.#group.hint, leader, found?.term ?? 0);
    // If the leader has just refused the request, the pause goes on, unless it was elected again since.
    if (isAwaited || (leader === this.#last && this.#group.hint.term === this.#lastTerm)) return;
    const from = [...this.#inFlight.keys()].join(",");
    this.#group.log({
      request_id: this.#call.request_id,
      message: "redirect",
      from,
      to: leader,
      overdue: true,
    });
    this.#launch(leader);
  }

  get #nothingHappened(): boolean {
    return !this.#call.writes || (!this.#maybeHappened && this.#inFlight.size === 0);
  }

  #backOff(): Unanswered {
    const unanswered = this.#exhausted();
    return unanswered.type === "outcome-unknown"
      ? { ...unanswered, overloaded: true }
      : overloaded(this.#last);
  }

  #exhausted(): Unanswered {
    const { first, only } = this.#call;
    if (!this.#nothingHappened) {
      const detail =
        "no leader confirmed the write in time; it may have been committed, or be committed later";
      return {
        type: "outcome-unknown",
        detail,
        ...(this.#place === undefined ? {} : { place: this.#place }),
      };
    }
    const silent = this.#broken !== "" || this.#inFlight.size > 0;
    if (only === true && first !== undefined && this.#declined === undefined && silent) {
      return { type: "unreachable", replica: first, detail: this.#broken || "no answer in time" };
    }
    const declined = this.#declined;
    if (declined !== undefined && declined.code !== "no-leader") return declined;
    // An operator who reads `no-leader` looks for a lost majority, so a timeout alone must not be reported as that.
    if (this.#hasLeader ?? this.#failures === 0) {
      const detail = declined?.detail ?? `${this.#last} did not answer in time`;
      return { type: "unavailable", code: "overloaded", detail, retry_after_ms: 1_000 };
    }
    // The router has asked no other replica, so it cannot know whether the group has a leader.
    if (only === true) {
      const reason = declined?.detail ?? "it got no answer from a leader";
      const detail = `${this.#last} cannot confirm that its state is current (${reason}); the group may still have a leader, so try another replica`;
      return { type: "unavailable", code: "no-leader", detail, retry_after_ms: 1_000 };
    }
    const detail = "no leader with a majority was found in time";
    return declined ?? { type: "unavailable", code: "no-leader", detail, retry_after_ms: 1_000 };
  }
}
