/**
 * Probes the replicas to find the leader. A probe asks every member for its term and leader, and combines the
 * responses, without waking an idle group. It is used by `/readyz`, and by requests whose response is
 * overdue.
 */

import type { Leadership, ReplicaName } from "../../protocol/rpc.ts";
import { runAfter } from "../../runtime/timers.ts";
import type { LogEvent } from "../../telemetry/log.ts";
import { type AttemptResult, within } from "./call.ts";
import type { ObservationCache } from "./observation-cache.ts";
import { observeOnce } from "./replica-request.ts";
import type { TokenCache } from "./token-cache.ts";
import type { Transport } from "./transport.ts";

export interface LeaderHint {
  /** The last known leader. */
  leader: ReplicaName | undefined;
  /** The newest term that is known to have had a leader; 0 if none is known. */
  term: number;
  /**
   * Set while consecutive probes (status queries to all replicas) reach no majority. `since` is the time of
   * the first such probe, and `at` is that of the latest.
   */
  cutOff?: { readonly since: number; readonly at: number } | undefined;
  /** The time that a request last reserved for a retry. */
  reservedAt?: number;
}

export function knowLeader(hint: LeaderHint, leader: ReplicaName, term: number): void {
  hint.leader = leader;
  hint.term = Math.max(hint.term, term);
}

export interface Group {
  readonly names: readonly ReplicaName[];
  readonly transport: Transport;
  /** This request's in-flight status queries, keyed by replica. */
  readonly openProbes: Map<ReplicaName, Promise<AttemptResult<Leadership>>>;
  readonly leader_stickiness_ms: number;
  /**
   * Set if this router runs on one of several self-hosted servers. Its clients can then fail over to another
   * server's router.
   */
  readonly onHost?: boolean;
  /** The cached leader and term. All requests of the isolate share this object. */
  readonly hint: LeaderHint;
  /**
   * The status that each replica has reported, at most a second old. All requests of the isolate share it.
   */
  readonly observations: ObservationCache;
  /** Called with each replica's response to a probe. */
  readonly learn: (seen: Leadership) => void;
  /** The token cache. It sees every probe response, because those can confirm that it is up to date. */
  readonly tokens: Pick<TokenCache, "heard">;
  readonly log: (event: Omit<LogEvent, "replica">) => void;
}

export interface Found extends Leadership {
  /** Set if fewer than a quorum of voters responded, and none of them was a leader that can commit. */
  readonly minority?: true;
}

export interface ProbeOptions {
  readonly request_id: string;
  readonly timeout_ms: number;
  /** How long to wait for the remaining replicas after a quorum has responded without an active leader. */
  readonly grace_ms: number;
  /**
   * Tells the replicas that the leader isn't responding to the router, so that they check on it even if they
   * are idle.
   */
  readonly doubt?: boolean;
}

/**
 * Whether response `a` is more reliable than `b`. The higher term wins. Within a term, we prefer the leader,
 * and then any replica that knows of a leader.
 */
function better(a: Leadership, b: Leadership): boolean {
  if (a.term !== b.term) return a.term > b.term;
  return a.leads || (!b.leads && b.leader === undefined);
}

/**
 * Combines the responses received so far. Only voters count toward a quorum. If no response lists the
 * voters, every member counts unless it reports that it is a learner or has been removed.
 */
function tally(views: readonly Leadership[], names: readonly ReplicaName[]) {
  const best = views.reduce<Leadership | undefined>((a, b) => (a && !better(b, a) ? a : b), undefined);
  const mayVote = (name: ReplicaName): boolean =>
    !views.some((view) => view.name === name && (view.learner || view.successors));
  const voters = best?.voters ?? names.filter(mayVote);
  const majority = Math.floor(voters.length / 2) + 1;
  const votes = views.filter(({ name, learner }) => voters.includes(name) && learner !== true);
  const hasMajority = votes.length >= majority;
  // `asleep` means that a replica believes the group is idle. One that has just restarted may be wrong about
  // that, so we require a quorum to agree.
  const isAlone = best?.asleep === true && votes.filter(({ asleep }) => asleep).length < majority;
  const view = best && isAlone ? { ...best, asleep: false, ready: false } : best;
  // A leader that is `ready` to commit is in contact with a majority, even if this router is not.
  const found: Found | undefined = view && !hasMajority && !view.ready ? { ...view, minority: true } : view;
  return { found, hasMajority, isLed: best?.leads === true && best.asleep !== true };
}

/**
 * Queries one replica for the current leader, reusing this request's earlier call to it if that is still in
 * flight. Calls can't be canceled, and Cloudflare allows only six open calls per request, so repeatedly
 * calling an unresponsive replica would block calls to the others.
 */
export async function probeReplica(
  { transport, openProbes, tokens }: Pick<Group, "transport" | "openProbes" | "tokens">,
  name: ReplicaName,
  { timeout_ms, ...options }: Omit<ProbeOptions, "grace_ms">,
): Promise<Leadership | undefined> {
  const askedAt = Date.now();
  const open =
    openProbes.get(name) ??
    observeOnce(transport, name, "leadership", options).then((response) => {
      openProbes.delete(name);
      if (response.type === "answer") tokens.heard(response.value, askedAt);
      return response;
    });
  openProbes.set(name, open);
  const response = await within(timeout_ms, name, open);
  return response.type === "answer" ? response.value : undefined;
}

/**
 * Queries all members in parallel, including any that the responses reveal. Returns undefined if none
 * responds. It resolves at the earliest of these points:
 * - A quorum of voters has responded, including the leader of the highest term.
 * - `grace_ms` has passed since a quorum responded without that leader.
 * - Every member has responded or timed out.
 */
export function probeLeader(
  group: Group,
  { grace_ms, ...options }: ProbeOptions,
  onResponse?: () => void,
): Promise<Found | undefined> {
  return new Promise((resolve) => {
    const asked = new Set<ReplicaName>();
    const views: Leadership[] = [];
    let finished = 0;
    const conclude = () => resolve(tally(views, group.names).found);
    const ask = async (name: ReplicaName): Promise<void> => {
      asked.add(name);
      const view = await probeReplica(group, name, options);
      finished += 1;
      if (view !== undefined) {
        views.push(view);
        group.learn(view);
        askOthers();
        onResponse?.();
      }
      const { hasMajority, isLed } = tally(views, group.names);
      if (finished === asked.size || (hasMajority && isLed)) conclude();
      else if (hasMajority) runAfter(grace_ms, conclude);
    };
    const askOthers = (): void => {
      for (const name of group.names) if (!asked.has(name)) void ask(name);
    };
    askOthers();
  });
}
