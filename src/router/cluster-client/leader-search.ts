/**
 * The decisions of one request's search for a replica that can answer it. {@link decide} is a pure function, and leader-request.ts
 * is the loop that calls it.
 *
 * - A follower names the leader, which is called next.
 * - After a failed call, the next replica is called after a backoff.
 * - If an answer is overdue, a probe asks all replicas who leads, and a new leader gets the same request as well. A repeated command
 *   has the same id, so it is applied once.
 * - If no leader answers a probe, the next probe tells the followers to check their leader. In an idle group they would not notice
 *   its silence otherwise.
 * - A replica that the platform reports as overloaded is not called again. If the others name it as the leader, the client is told
 *   to wait.
 */
import { NODE_ID } from "../../api/members.ts";
import type { Declined, ReplicaName } from "../../protocol/rpc.ts";
import type { AttemptResult } from "./call.ts";
import type { Found, LeaderHint } from "./find-leader.ts";
import { overloaded, type Unanswered } from "./problems.ts";

const OVERDUE_SLACK_MS = 100;
/** No call is repeated when less than this time is left, because it would turn a clear refusal into an unknown outcome. */
const LAST_CALL_MS = 400;
const PROBE_PAUSE_MS_MAX = 5_000;
/** A host that has reached no majority for this time gives a request up after one probe, so that its client tries another host. */
const CUT_OFF_MS = 3_000;
/** Two failed probes that are further apart than this do not show that the host was cut off between them. */
const CUT_OFF_KEPT_MS = 10_000;
const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 80;
const BACKOFF_GROWTH = 1.4;
const BACKOFF_FACTOR_MAX = 3;
/** With these codes a replica refuses all requests until an operator acts, or for a long time. */
const LASTING: ReadonlySet<string> = new Set(["storage-lost", "state-differs", "replica-failed", "removed"]);
const NEVER = Number.POSITIVE_INFINITY;

/** What the search needs to know about its request. */
export interface SearchRules {
  /** When the request must be answered. */
  readonly deadline: number;
  /** Whether the call may have an effect even if no answer comes. */
  readonly writes: boolean;
  /** This replica is called first. If it is stopped, that is the answer. */
  readonly first?: ReplicaName;
  /** Only `first` is called. */
  readonly only?: boolean;
  /** Any replica can answer, also without a majority. */
  readonly stale?: boolean;
}

/** The inputs of a decision, besides the state of the search and the event. */
export interface Situation {
  readonly rules: SearchRules;
  readonly names: readonly ReplicaName[];
  readonly hint: Readonly<LeaderHint>;
  readonly onHost: boolean;
  /** The request's own clock, which never goes back. */
  readonly now: number;
  /** The wall clock, for the times in the hint, which all requests share. */
  readonly wall: number;
  /** A random number from 0 to 1, for the backoff. */
  readonly jitter: number;
}

type Unavailable = Extract<Declined, { readonly type: "unavailable" }>;
type Failure = Exclude<AttemptResult<unknown>, { readonly type: "answer" }>;

/** What the attempts and probes have shown. It decides the error if no replica answers. */
interface Evidence {
  /** An attempt without an answer may have had an effect. */
  readonly maybeHappened?: boolean;
  /** The log entry of the write, if it is known. */
  readonly place?: Extract<Declined, { readonly type: "outcome-unknown" }>["place"];
  readonly declined?: Unavailable;
  /** Why the last call failed, unless a replica has named a leader since. */
  readonly broken?: string | undefined;
  /** What the last probe with an answer has shown, unless an attempt has failed since. */
  readonly hasLeader?: boolean | undefined;
}

export interface Search {
  /** The replicas whose answer is awaited. */
  readonly inFlight: readonly ReplicaName[];
  readonly overloaded: readonly ReplicaName[];
  /** The replica that was chosen last, and the newest term that was known to have a leader at that time. */
  readonly last: { readonly replica: ReplicaName; readonly term: number };
  /** Redirects since the last backoff. Replicas may name each other in circles. */
  readonly hops: number;
  readonly failures: number;
  /** When the backoff ends. */
  readonly retryAt: number;
  readonly probe: {
    readonly at: number;
    readonly pause_ms: number;
    readonly isOpen: boolean;
    /** The last probe got no answer from a leader. */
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

/** The next state of the search, the next hint, and what the loop must do. */
export interface Decision extends Search {
  readonly hint: Readonly<LeaderHint>;
  readonly actions: readonly Action[];
  /** The search ends with this error. */
  readonly end: Unanswered | undefined;
}

export function newSearch({ rules, names, hint, now }: Situation, leader_stickiness_ms: number): Search {
  const pause_ms = leader_stickiness_ms + OVERDUE_SLACK_MS;
  return {
    inFlight: [],
    overloaded: [],
    last: { replica: rules.first ?? hint.leader ?? names[0] ?? "", term: hint.term },
    hops: 0,
    failures: 0,
    retryAt: NEVER,
    probe: { at: now + pause_ms, pause_ms, isOpen: false, doubt: false },
    evidence: {},
  };
}

/** When the search needs the event `timer`. */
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
    return { ...next, end: toldToWait(next, rules) };
  if (now < next.probe.at || next.probe.isOpen) return next;
  if (rules.only === true) return { ...next, probe: { ...next.probe, at: NEVER } };
  const probe = { ...next.probe, at: NEVER, isOpen: true };
  return { ...next, probe, actions: [...next.actions, { type: "probe" }] };
}

/** Chooses a replica, and calls it unless its answer is awaited already, it is overloaded, or the deadline is too near. */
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

/** The last known leader, or else the next replica in turn. */
function candidate({ hint, inFlight, last }: Decision, { rules, names }: Situation): ReplicaName {
  if (rules.only === true) return last.replica;
  if (hint.leader !== undefined && !inFlight.includes(hint.leader)) return hint.leader;
  const after = names.indexOf(last.replica) + 1;
  const inTurn = [...names.slice(after), ...names.slice(0, after)];
  return inTurn.find((name) => !inFlight.includes(name)) ?? last.replica;
}

/**
 * Schedules the next attempt after an exponential backoff with jitter, also while another attempt is in flight. A probe begins at
 * once, so that a new leader is called before the backoff ends.
 */
function backOff(search: Decision, { now, jitter }: Situation): Decision {
  const factor = Math.min(BACKOFF_GROWTH ** search.failures, BACKOFF_FACTOR_MAX);
  const backoff_ms = factor * (BACKOFF_MS_MIN + jitter * (BACKOFF_MS_MAX - BACKOFF_MS_MIN));
  return {
    ...noting(search, { hasLeader: undefined }),
    failures: search.failures + 1,
    retryAt: Math.min(search.retryAt, now + backoff_ms),
    probe: { ...search.probe, at: Math.min(search.probe.at, now) },
  };
}

function noting(search: Decision, evidence: Evidence): Decision {
  return { ...search, evidence: { ...search.evidence, ...evidence } };
}

function withLeader(search: Decision, leader: ReplicaName, term: number): Decision {
  return { ...search, hint: { ...search.hint, leader, term: Math.max(search.hint.term, term) } };
}

function logging(search: Decision, fields: Extract<Action, { type: "log" }>["fields"]): Decision {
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
  const next = noting({ ...search, hint }, evidenceOf(failure, rules));
  if (failure.type === "not-leader") return follow(next, replica, failure, situation);
  if (failure.type !== "broken" || failure.overloaded === undefined) return backOff(next, situation);
  return call({ ...next, overloaded: [...next.overloaded, replica] }, candidate(next, situation), situation);
}

/** The error for the client, if no other attempt should follow this failure. */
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
  // The leader itself has refused the request. Another attempt would only add to its load.
  if ((failure.code === "overloaded" || failure.code === "too-large") && isHarmless) return failure;
  return LASTING.has(failure.code) && rules.only === true ? failure : undefined;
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
        ...(failure.overloaded === undefined && { broken: failure.detail }),
        ...(writes && failure.overloaded !== "shed" && { maybeHappened: true }),
      };
  }
}

/** Calls the leader that a replica has named. */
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
  return call(logging({ ...next, hops: next.hops + 1 }, { from, to: leader, term }), leader, situation);
}

/** Adds a probe to the hint's record of the probes in a row that have reached no majority. */
function cutOffAfter({ cutOff }: Readonly<LeaderHint>, isCutOff: boolean, at: number): LeaderHint["cutOff"] {
  if (!isCutOff) return undefined;
  const goesOn = cutOff !== undefined && Math.abs(at - cutOff.at) < CUT_OFF_KEPT_MS;
  return { since: goesOn ? cutOff.since : at, at };
}

function afterProbe(before: Decision, found: Found | undefined, situation: Situation): Decision {
  const { rules, onHost, now, wall } = situation;
  const isCutOff = found === undefined || found.minority === true;
  const isReady = found?.ready === true;
  const leader = found?.leads === true ? found.name : found?.leader;
  const isAwaited = leader !== undefined && before.inFlight.includes(leader);
  // While the awaited leader can commit, it is only slow, so the probes become rarer.
  const { pause_ms: last_ms } = before.probe;
  const pause_ms = isReady && isAwaited ? Math.min(2 * last_ms, PROBE_PAUSE_MS_MAX) : last_ms;
  const cutOff = onHost ? cutOffAfter(before.hint, isCutOff, wall) : undefined;
  const search: Decision = {
    ...noting(before, found === undefined ? {} : { hasLeader: isReady || (isAwaited && !isCutOff) }),
    hint: { ...before.hint, cutOff },
    probe: { at: now + (isReady ? pause_ms : 0), pause_ms, isOpen: false, doubt: isCutOff || !found.leads },
  };
  const givesUp = rules.stale !== true && cutOff !== undefined && wall - cutOff.since >= CUT_OFF_MS;
  if (givesUp) return { ...search, end: exhausted(search, rules) };
  if (rules.stale === true && found?.minority === true) return call(search, found.name, situation);
  // Unless the leader itself has answered, the others may not know yet that it is gone.
  if (leader === undefined || (search.inFlight.length === 0 && !isReady)) return search;
  const next = withLeader(search, leader, found?.term ?? 0);
  // If this leader has just refused the request, the backoff goes on, unless it was elected again since.
  if (isAwaited || (leader === next.last.replica && next.hint.term === next.last.term)) return next;
  return call(logging(next, { from: next.inFlight.join(","), to: leader, overdue: true }), leader, situation);
}

function nothingHappened({ evidence, inFlight }: Search, { writes }: SearchRules): boolean {
  return !writes || (evidence.maybeHappened !== true && inFlight.length === 0);
}

/** The error when the only replica that could answer is overloaded. */
function toldToWait(search: Search, rules: SearchRules): Unanswered {
  const error = exhausted(search, rules);
  return error.type === "outcome-unknown" ? { ...error, overloaded: true } : overloaded(search.last.replica);
}

/** The error when the search ends without an answer. */
function exhausted(search: Search, rules: SearchRules): Unanswered {
  const { first, only } = rules;
  const { place, declined, broken, hasLeader } = search.evidence;
  const { replica } = search.last;
  if (!nothingHappened(search, rules)) {
    const detail = "no leader confirmed the write in time; it may have been committed, or be committed later";
    return { type: "outcome-unknown", detail, ...(place === undefined ? {} : { place }) };
  }
  const isSilent = broken !== undefined || search.inFlight.length > 0;
  if (only === true && first !== undefined && declined === undefined && isSilent)
    return { type: "unreachable", replica: first, detail: broken ?? "no answer in time" };
  if (declined !== undefined && declined.code !== "no-leader") return declined;
  // An operator who reads `no-leader` looks for a lost majority, so a timeout alone must not be reported as that.
  if (hasLeader ?? search.failures === 0) {
    const detail = declined?.detail ?? `${replica} did not answer in time`;
    return { type: "unavailable", code: "overloaded", detail, retry_after_ms: 1_000 };
  }
  // The router has asked no other replica, so it cannot know whether the group has a leader.
  if (only === true) {
    const reason = declined?.detail ?? "it got no answer from a leader";
    const detail = `${replica} cannot confirm that its state is current (${reason}); the group may still have a leader, so try another replica`;
    return { type: "unavailable", code: "no-leader", detail, retry_after_ms: 1_000 };
  }
  const detail = "no leader with a majority was found in time";
  return declined ?? { type: "unavailable", code: "no-leader", detail, retry_after_ms: 1_000 };
}
