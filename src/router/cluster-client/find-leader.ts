/**
 * Probes the replicas to find the leader. A probe asks every member for its term and its leader, and combines the answers. It
 * does not wake an idle group. `/readyz` uses probes, and so does a request whose answer is overdue.
 */
import type { Leadership, ReplicaName } from "../../protocol/rpc.ts";
import type { LogEvent } from "../../telemetry/log.ts";
import { type AttemptResult, within } from "./call.ts";
import type { ObservationCache } from "./observation-cache.ts";
import { observeOnce } from "./replica-request.ts";
import type { TokenCopy } from "./token-copy.ts";
import type { Transport } from "./transport.ts";

export interface LeaderHint {
  /** The last known leader. */
  leader: ReplicaName | undefined;
  /** The newest term that is known to have had a leader; 0 if none is known. */
  term: number;
  /**
   * Set while consecutive probes (status queries to all replicas) reach no majority. `since` is the time of the first such probe, and `at` is
   * that of the latest.
   */
  cutOff?: { readonly since: number; readonly at: number } | undefined;
}

export function knowLeader(hint: LeaderHint, leader: ReplicaName, term: number): void {
  hint.leader = leader;
  hint.term = Math.max(hint.term, term);
}

export interface Group {
  readonly names: readonly ReplicaName[];
  readonly transport: Transport;
  /** The status queries of this request that have no answer yet, by replica. */
  readonly openProbes: Map<ReplicaName, Promise<AttemptResult<Leadership>>>;
  readonly leader_stickiness_ms: number;
  /** Set if this router runs on one of several self-hosted servers. Its clients can then fail over to another server's router. */
  readonly onHost?: boolean;
  /** The cached leader and term. All requests of the isolate share this object. */
  readonly hint: LeaderHint;
  /** The status that each replica has reported, at most a second old. All requests of the isolate share it. */
  readonly observations: ObservationCache;
  /** This is called with every answer of a replica to a probe. */
  readonly learn: (seen: Leadership) => void;
  /** Each answer to a probe is also evidence about the table of tokens. */
  readonly tokens: Pick<TokenCopy, "heard">;
  readonly log: (event: Omit<LogEvent, "replica">) => void;
}

export interface Found extends Leadership {
  /** Set if at most half of the voters answered, and no answer came from a leader that can commit. */
  readonly minority?: true;
}

export interface ProbeOptions {
  readonly request_id: string;
  readonly timeout_ms: number;
  /** How long to wait for the remaining replicas when a majority has answered, but no active leader is among them. */
  readonly grace_ms: number;
  /** Tells the replicas that the leader has not answered the router. They then check the leader themselves, even if they are idle. */
  readonly doubt?: boolean;
}

/** Whether answer `a` is more reliable than `b`. The higher term wins. Within a term the leader wins, then a replica that names a leader. */
function better(a: Leadership, b: Leadership): boolean {
  if (a.term !== b.term) return a.term > b.term;
  return a.leads || (!b.leads && b.leader === undefined);
}

/**
 * Combines the answers so far. Only voters count towards a majority. A replica of an older release does not list the voters, and then every
 * member counts unless it reports that it is a learner.
 */
function tally(views: readonly Leadership[], names: readonly ReplicaName[]) {
  const best = views.reduce<Leadership | undefined>((a, b) => (a && !better(b, a) ? a : b), undefined);
  const mayVote = (name: ReplicaName): boolean => !views.some((view) => view.name === name && view.learner);
  const voters = best?.voters ?? names.filter(mayVote);
  const majority = Math.floor(voters.length / 2) + 1;
  const votes = views.filter(({ name, learner }) => voters.includes(name) && learner !== true);
  const hasMajority = votes.length >= majority;
  // `asleep` means that a replica takes the group for idle. A replica that has just restarted may be wrong about that, so the claim counts only
  // if a majority makes it.
  const isAlone = best?.asleep === true && votes.filter(({ asleep }) => asleep).length < majority;
  const view = best && isAlone ? { ...best, asleep: false, ready: false } : best;
  // A leader that is `ready` to commit is in contact with a majority, even if this router is not.
  const found: Found | undefined = view && !hasMajority && !view.ready ? { ...view, minority: true } : view;
  return { found, hasMajority, isLed: best?.leads === true && best.asleep !== true };
}

/**
 * Asks one replica who leads. If this request still waits for an earlier answer of that replica, that call is reused. A call cannot be
 * cancelled, and Cloudflare allows a request only six open calls, so repeated calls to a silent replica would block those to the others.
 */
export async function probeReplica(
  { transport, openProbes, tokens }: Pick<Group, "transport" | "openProbes" | "tokens">,
  name: ReplicaName,
  { timeout_ms, ...options }: Omit<ProbeOptions, "grace_ms">,
): Promise<Leadership | undefined> {
  const askedAt = Date.now();
  const open =
    openProbes.get(name) ??
    observeOnce(transport, name, "leadership", options).then((answer) => {
      openProbes.delete(name);
      if (answer.type === "answer") tokens.heard(answer.value, askedAt);
      return answer;
    });
  openProbes.set(name, open);
  const answer = await within(timeout_ms, name, open);
  return answer.type === "answer" ? answer.value : undefined;
}

/**
 * Asks all members in parallel, also those that the router learns of from the answers. Resolves as soon as a majority of the voters
 * has answered and the leader of the highest term is among them, `grace_ms` after a majority has answered without that leader, or
 * when all have answered or timed out. Undefined if no replica answered.
 */
export function probeLeader(
  group: Group,
  { grace_ms, ...options }: ProbeOptions,
  onAnswer?: () => void,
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
        onAnswer?.();
      }
      const { hasMajority, isLed } = tally(views, group.names);
      if (finished === asked.size || (hasMajority && isLed)) conclude();
      else if (hasMajority) setTimeout(conclude, grace_ms);
    };
    const askOthers = (): void => {
      for (const name of group.names) if (!asked.has(name)) void ask(name);
    };
    askOthers();
  });
}
