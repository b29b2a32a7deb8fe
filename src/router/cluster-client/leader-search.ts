/**
 * The retry policy for finding a replica that can serve a request. {@link decide} is a pure function, and
 * leader-request.ts contains the loop that calls it.
 *
 * - If a follower redirects us to the leader, we call the leader.
 * - If a call fails, we try the next replica after a backoff, which is longer while many requests are retrying.
 * - If a read needs a damaged record, we call another replica immediately, even if it isn't the leader.
 * - If a response is overdue, we probe all replicas, and also send the request to any new leader. A resent
 *   command keeps its ID, so it is applied only once.
 * - If no leader responds to a probe, the next probe tells the followers to check on their leader. In an idle
 *   group, they wouldn't otherwise notice that it is gone.
 * - If the platform reports that a replica is overloaded, we don't call it again. If that replica is the
 *   leader, we tell the client to retry later.
 */

import { NODE_ID } from "../../api/constants.ts";
import type { Declined, ReplicaName } from "../../protocol/rpc.ts";
import type { AttemptResult, Unreachable } from "./call.ts";
import type { Found, LeaderHint } from "./find-leader.ts";
import { nextFreeTime } from "./pacing.ts";
import { overloaded, type Unanswered } from "./problems.ts";

const OVERDUE_SLACK_MS = 100;
/**
 * We don't retry with less than this much time left, because a timeout would turn a definite rejection into
 * an unknown outcome.
 */
const LAST_CALL_MS = 400;
const PROBE_INTERVAL_MS_MAX = 5_000;
/**
 * If this host has been unable to reach a quorum for this long, requests fail after one more probe, so that
 * clients move to another host.
 */
const CUT_OFF_MS = 3_000;
/** Failed probes that are further apart than this aren't treated as one continuous partition. */
const CUT_OFF_GAP_MS = 10_000;
const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 80;
const BACKOFF_GROWTH = 1.4;
const BACKOFF_FACTOR_MAX = 3;
/**
 * Error codes that mean a replica will reject every request for a long time, or until an operator intervenes.
 */
const PERSISTENT_ERRORS: ReadonlySet<string> = new Set([
  "storage-lost",
  "storage-damaged",
  "state-differs",
  "replica-failed",
  "removed",
]);
const NEVER = Number.POSITIVE_INFINITY;

/** What the search needs to know about its request. */
export interface SearchRules {
  /** The time by which we must respond to the client. */
  readonly deadline: number;
  /** Whether the call could take effect even if we get no response. */
  readonly writes: boolean;
  /**
   * The replica to call first. If an operator has stopped it, we return that error instead of trying another
   * replica, unless another call for this request may have taken effect.
   */
  readonly first?: ReplicaName;
  /** If true, no replica other than `first` is called. */
  readonly only?: boolean;
  /** Set for a stale read, which any replica can serve without a quorum. */
  readonly stale?: boolean;
}

/** The inputs of a decision, besides the state of the search and the event. */
export interface Situation {
  readonly rules: SearchRules;
  readonly names: readonly ReplicaName[];
  readonly hint: Readonly<LeaderHint>;
  readonly onHost: boolean;
  /** The current time on the request's monotonic clock. */
  readonly now: number;
  /** The wall clock. The timestamps in `hint` use it, because all requests of the isolate share them. */
  readonly wall: number;
  /** A random number from 0 to 1, for the backoff. */
  readonly jitter: number;
}

type Unavailable = Extract<Declined, { readonly type: "unavailable" }>;
type Failure = Exclude<AttemptResult<unknown>, { readonly type: "answer" }>;

/**
 * What we have learned from calls and probes so far. It determines which error the client gets if the search
 * fails.
 */
interface Evidence {
  /** Set if a call with an unknown outcome may have had an effect. */
  readonly maybeHappened?: boolean;
  /** The position of the write in the Raft log, if a replica has reported it. */
  readonly place?: Extract<Declined, { readonly type: "outcome-unknown" }>["place"];
  readonly declined?: Unavailable;
  /** Why the last call failed. A later `not-leader` response clears it. */
  readonly broken?: Unreachable | undefined;
  /**
   * Whether the last probe that got a response found a working leader. A failed call resets it to undefined.
   */
  readonly hasLeader?: boolean | undefined;
}

export interface Search {
  /** The replicas that we have called and are still waiting for. */
  readonly inFlight: readonly ReplicaName[];
  readonly overloaded: readonly ReplicaName[];
  /** The most recently chosen replica, and the latest term known to have a leader when we chose it. */
  readonly last: { readonly replica: ReplicaName; readonly term: number };
  /**
   * The number of redirects since the last backoff. It is limited, because replicas with outdated views can
   * redirect in a cycle.
   */
  readonly hops: number;
  readonly failures: number;
  /** When the backoff ends. */
  readonly retryAt: number;
  readonly probe: {
    readonly at: number;
    readonly pause_ms: number;
    readonly isOpen: boolean;
    /**
     * Set if the last probe (a query to all replicas) reached no leader. The next probe then tells the
     * followers to check their leader.
     */
    readonly doubt: boolean;
  };
  readonly evidence: Evidence;
}

export type SearchEvent =
  | { readonly type: "begun" | "timer" }
  | { readonly type: "failed"; readonly replica: ReplicaName; readonly failure: Failure }
  | { readonly type: "probed"; readonly found: Found | undefined };

export type Action =
  | { readonly type: "call"; readonly replica: ReplicaName }
  | { readonly type: "probe" }
  | { readonly type: "log"; readonly fields: Readonly<Record<string, string | number | boolean>> };

/**
 * The next search state, along with the updated leader cache (`hint`) and the actions that the caller must
 * perform.
 */
export interface Decision extends Search {
  readonly hint: Readonly<LeaderHint>;
  readonly actions: readonly Action[];
  /** If set, the search is over and the client receives this error. */
  readonly end: Unanswered | undefined;
}

export function newSearch({ rules, names, hint, now }: Situation, leaderStickinessMs: number): Search {
  const pauseMs = leaderStickinessMs + OVERDUE_SLACK_MS;
  return {
    inFlight: [],
    overloaded: [],
    last: { replica: rules.first ?? hint.leader ?? names[0] ?? "", term: hint.term },
    hops: 0,
    failures: 0,
    retryAt: NEVER,
    probe: { at: now + pauseMs, pause_ms: pauseMs, isOpen: false, doubt: false },
    evidence: {},
  };
}

/**
 * Returns when the next `timer` event is due: at the deadline, at the end of the backoff, or at the next
 * query for the leader.
 */
export function wakeAt({ retryAt, probe }: Search, { deadline }: SearchRules): number {
  return Math.min(deadline, retryAt, probe.isOpen ? NEVER : probe.at);
}

export function decide(search: Search, event: SearchEvent, situation: Situation): Decision {
  const { rules, hint, now } = situation;
  let next: Decision = { ...search, hint, actions: [], end: undefined };
  if (event.type === "begun" && now < rules.deadline) return call(next, search.last.replica, situation);
  if (event.type === "failed") next = afterFailure(next, event.replica, event.failure, situation);
  if (event.type === "probed") next = afterProbe(next, event.found, situation);
  if (next.end !== undefined) return next;
  if (now >= rules.deadline) return { ...next, end: exhausted(next, rules) };
  if (now >= next.retryAt) next = call({ ...next, hops: 0 }, candidate(next, situation), situation);
  if (next.overloaded.includes(next.last.replica) && next.inFlight.length === 0)
    return { ...next, end: overloadedError(next, rules) };
  if (now < next.probe.at || next.probe.isOpen) return next;
  if (rules.only === true) return { ...next, probe: { ...next.probe, at: NEVER } };
  const probe = { ...next.probe, at: NEVER, isOpen: true };
  return { ...next, probe, actions: [...next.actions, { type: "probe" }] };
}

/**
 * Records `replica` as the target and calls it, unless a call to it is in flight, it is overloaded, or a
 * retry would be too close to the deadline.
 */
function call(search: Decision, replica: ReplicaName, { rules, now }: Situation): Decision {
  const { inFlight, probe, actions } = search;
  const chosen = { ...search, retryAt: NEVER, last: { replica, term: search.hint.term } };
  if (inFlight.includes(replica) || search.overloaded.includes(replica)) return chosen;
  if (search.failures > 0 && rules.deadline - now < LAST_CALL_MS) return chosen;
  return {
    ...chosen,
    inFlight: [...inFlight, replica],
    probe: inFlight.length === 0 ? { ...probe, at: now + probe.pause_ms } : probe,
    actions: [...actions, { type: "call", replica }],
  };
}

/**
 * Chooses the replica for a retry: the cached leader, or else the next replica in round-robin order that has
 * no call in flight. A read moves on from a leader that it couldn't reach, because a follower can serve it.
 */
function candidate({ hint, inFlight, last, evidence }: Decision, { rules, names }: Situation): ReplicaName {
  if (rules.only === true) return last.replica;
  const movesOn = !rules.writes && evidence.broken !== undefined && hint.leader === last.replica;
  if (hint.leader !== undefined && !inFlight.includes(hint.leader) && !movesOn) return hint.leader;
  const after = names.indexOf(last.replica) + 1;
  const rotation = [...names.slice(after), ...names.slice(0, after)];
  return rotation.find((name) => !inFlight.includes(name)) ?? last.replica;
}

/**
 * Schedules a retry with exponential backoff and jitter, even if another attempt is still in flight. It also
 * triggers an immediate probe, so that we can call a new leader before the backoff expires.
 */
function backOff(search: Decision, { now, wall, jitter }: Situation): Decision {
  const factor = Math.min(BACKOFF_GROWTH ** search.failures, BACKOFF_FACTOR_MAX);
  const backoffMs = factor * (BACKOFF_MS_MIN + jitter * (BACKOFF_MS_MAX - BACKOFF_MS_MIN));
  const reservedAt = nextFreeTime(search.hint.reservedAt, wall);
  return {
    ...withEvidence(search, { hasLeader: undefined }),
    hint: { ...search.hint, reservedAt },
    failures: search.failures + 1,
    retryAt: Math.min(search.retryAt, now + Math.max(backoffMs, reservedAt - wall)),
    probe: { ...search.probe, at: Math.min(search.probe.at, now) },
  };
}

function withEvidence(search: Decision, evidence: Evidence): Decision {
  return { ...search, evidence: { ...search.evidence, ...evidence } };
}

function withLeader(search: Decision, leader: ReplicaName, term: number): Decision {
  return { ...search, hint: { ...search.hint, leader, term: Math.max(search.hint.term, term) } };
}

function withLog(search: Decision, fields: Extract<Action, { type: "log" }>["fields"]): Decision {
  return { ...search, actions: [...search.actions, { type: "log", fields }] };
}

function afterFailure(
  before: Decision,
  replica: ReplicaName,
  failure: Failure,
  situation: Situation,
): Decision {
  const { rules } = situation;
  const search = { ...before, inFlight: before.inFlight.filter((name) => name !== replica) };
  const end = finalRefusal(search, replica, failure, rules);
  if (end !== undefined) return { ...search, end };
  const hint = search.hint.leader === replica ? { ...search.hint, leader: undefined } : search.hint;
  const next = withEvidence({ ...search, hint }, evidenceOf(failure, rules));
  if (failure.type === "not-leader") return follow(next, replica, failure, situation);
  if (failure.type === "unavailable" && failure.code === "storage-damaged" && !rules.writes)
    return avoid(next, replica, failure, situation);
  if (failure.type !== "broken" || failure.overloaded === undefined) return backOff(next, situation);
  return call({ ...next, overloaded: [...next.overloaded, replica] }, candidate(next, situation), situation);
}

/** Error codes that come from the leader itself. Retrying would only add to its load. */
const LEADER_REFUSALS: ReadonlySet<string> = new Set(["overloaded", "too-large", "upgrade-pending"]);

/** Returns the error for the client if this failure shouldn't be retried. */
function finalRefusal(
  search: Search,
  replica: ReplicaName,
  failure: Failure,
  rules: SearchRules,
): Unanswered | undefined {
  const isHarmless = nothingHappened(search, rules);
  if (failure.type === "stopped")
    return replica === rules.first && isHarmless ? { type: "stopped", replica } : undefined;
  if (failure.type !== "unavailable") return undefined;
  if (LEADER_REFUSALS.has(failure.code) && isHarmless) return failure;
  return PERSISTENT_ERRORS.has(failure.code) && rules.only === true ? failure : undefined;
}

function evidenceOf(failure: Failure, { writes }: SearchRules): Evidence {
  switch (failure.type) {
    case "not-leader":
      return { broken: undefined };
    case "unavailable":
      return { declined: failure };
    case "stopped":
      return {};
    case "outcome-unknown":
      return { maybeHappened: true, ...(failure.place && { place: failure.place }) };
    case "broken":
      return {
        ...(failure.overloaded === undefined && { broken: failure }),
        ...(writes && failure.overloaded !== "shed" && { maybeHappened: true }),
      };
  }
}

/** Sends a read to another replica. Each backoff moves on to a different one, in case the first is down. */
function avoid(search: Decision, damaged: ReplicaName, failure: Unavailable, situation: Situation): Decision {
  const { names } = situation;
  const at = names.indexOf(damaged);
  const others = [...names.slice(at + 1), ...names.slice(0, Math.max(0, at))];
  const other = others[search.failures % others.length];
  if (other === undefined) return { ...search, end: failure };
  if (search.hops >= names.length) return backOff(search, situation);
  return call({ ...search, hops: search.hops + 1 }, other, situation);
}

/** Follows a replica's redirect to the leader. */
function follow(
  search: Decision,
  from: ReplicaName,
  { leader, term }: Extract<Declined, { readonly type: "not-leader" }>,
  situation: Situation,
): Decision {
  const { rules, names } = situation;
  if (leader === undefined || rules.only === true || leader === from || !NODE_ID.test(leader))
    return backOff(search, situation);
  const next = withLeader(search, leader, term);
  if (next.inFlight.includes(leader)) return next;
  if (next.hops >= names.length) return backOff(next, situation);
  return call(withLog({ ...next, hops: next.hops + 1 }, { from, to: leader, term }), leader, situation);
}

/**
 * Updates how long this host has been unable to reach a quorum, given the outcome of a probe at time `at`.
 */
function cutOffAfter({ cutOff }: Readonly<LeaderHint>, isCutOff: boolean, at: number): LeaderHint["cutOff"] {
  if (!isCutOff) return undefined;
  const continues = cutOff !== undefined && Math.abs(at - cutOff.at) < CUT_OFF_GAP_MS;
  return { since: continues ? cutOff.since : at, at };
}

function afterProbe(before: Decision, found: Found | undefined, situation: Situation): Decision {
  const { rules, onHost, now, wall } = situation;
  const isCutOff = found === undefined || found.minority === true;
  const isReady = found?.ready === true;
  const leader = found?.leads === true ? found.name : found?.leader;
  const isAwaited = leader !== undefined && before.inFlight.includes(leader);
  // If we are already waiting on the leader and it can still commit, it is just slow, so double the probe
  // interval.
  const { pause_ms: lastMs } = before.probe;
  const pauseMs = isReady && isAwaited ? Math.min(2 * lastMs, PROBE_INTERVAL_MS_MAX) : lastMs;
  const cutOff = onHost ? cutOffAfter(before.hint, isCutOff, wall) : undefined;
  const search: Decision = {
    ...withEvidence(before, found === undefined ? {} : { hasLeader: isReady || (isAwaited && !isCutOff) }),
    hint: { ...before.hint, cutOff },
    probe: {
      at: now + (isReady ? pauseMs : 0),
      pause_ms: pauseMs,
      isOpen: false,
      doubt: isCutOff || !found.leads,
    },
  };
  const givesUp = rules.stale !== true && cutOff !== undefined && wall - cutOff.since >= CUT_OFF_MS;
  if (givesUp) return { ...search, end: exhausted(search, rules) };
  if (rules.stale === true && found?.minority === true) return call(search, found.name, situation);
  // If no call is in flight, wait until the leader itself confirms that it can commit. Followers may still be
  // reporting a dead leader.
  if (leader === undefined || (search.inFlight.length === 0 && !isReady)) return search;
  const next = withLeader(search, leader, found?.term ?? 0);
  // Don't call the leader again if we are already waiting on it or it has just declined the request. In the
  // second case, we wait out the backoff unless it has since been reelected in a newer term.
  if (isAwaited || (leader === next.last.replica && next.hint.term === next.last.term)) return next;
  return call(withLog(next, { from: next.inFlight.join(","), to: leader, overdue: true }), leader, situation);
}

function nothingHappened({ evidence, inFlight }: Search, { writes }: SearchRules): boolean {
  return !writes || (evidence.maybeHappened !== true && inFlight.length === 0);
}

/** Builds the error for when the only replica that could serve the request is overloaded. */
function overloadedError(search: Search, rules: SearchRules): Unanswered {
  const error = exhausted(search, rules);
  return error.type === "outcome-unknown" ? { ...error, overloaded: true } : overloaded(search.last.replica);
}

/** Builds the error for a search that ends without a response. */
function exhausted(search: Search, rules: SearchRules): Unanswered {
  const { first, only } = rules;
  const { place, declined, broken, hasLeader } = search.evidence;
  const { replica } = search.last;
  if (!nothingHappened(search, rules)) {
    const detail = "no leader confirmed the write in time, so it may or may not take effect";
    return { type: "outcome-unknown", detail, ...(place === undefined ? {} : { place }) };
  }
  const isUnresponsive = broken !== undefined || search.inFlight.length > 0;
  if (only === true && first !== undefined && declined === undefined && isUnresponsive)
    return { detail: "timed out", ...broken, type: "unreachable", replica: first };
  if (declined !== undefined && declined.code !== "no-leader") return declined;
  // Don't report a mere timeout as `no-leader`, which would send the operator looking for a lost quorum.
  if (hasLeader ?? search.failures === 0) {
    const detail = declined?.detail ?? `${replica} did not respond in time`;
    return { type: "unavailable", code: "overloaded", detail, retry_after_ms: 1_000 };
  }
  // The router has asked no other replica, so it cannot know whether the group has a leader.
  if (only === true) {
    const reason = declined?.detail ?? "no leader responded to it";
    const detail = `${replica} cannot confirm that its state is current (${reason}); the cluster may still have a leader, so try another replica`;
    return { type: "unavailable", code: "no-leader", detail, retry_after_ms: 1_000 };
  }
  const detail =
    "the cluster has no leader right now; if this continues, check that a majority of its replicas are running and can reach each other";
  return declined ?? { type: "unavailable", code: "no-leader", detail, retry_after_ms: 1_000 };
}
