/** Asks the replicas which of them leads. */
import type { Leadership, ReplicaName } from "../../protocol/rpc.ts";
import type { LogEvent } from "../../telemetry/log.ts";
import { isRecent } from "../recent.ts";
import type { ObservationCache } from "./observation-cache.ts";
import { observeOnce } from "./replica-request.ts";
import type { Transport } from "./transport.ts";

/** Probes that are further apart say nothing about the time between them. */
const CUT_OFF_KEPT_MS = 10_000;

export interface LeaderHint {
  /** The last known leader. */
  leader: ReplicaName | undefined;
  /** The newest term that is known to have had a leader; 0 if none is known. */
  term: number;
  /** When the first and the last of the latest probes in a row reached no majority. */
  cutOff?: { readonly since: number; readonly at: number } | undefined;
}

export function knowLeader(hint: LeaderHint, leader: ReplicaName, term: number): void {
  hint.leader = leader;
  hint.term = Math.max(hint.term, term);
}

/** Notes the result of a probe. Returns for how long the router has been without a majority. */
export function noteReach(hint: LeaderHint, isCutOff: boolean): number {
  const at = Date.now();
  const since =
    hint.cutOff !== undefined && isRecent(hint.cutOff.at, CUT_OFF_KEPT_MS) ? hint.cutOff.since : at;
  hint.cutOff = isCutOff ? { since, at } : undefined;
  return isCutOff ? at - since : 0;
}

export interface Group {
  readonly names: readonly ReplicaName[];
  readonly transport: Transport;
  readonly leader_stickiness_ms: number;
  /** This router runs on one of several hosts, so its clients have other routers. */
  readonly onHost?: boolean;
  /** All requests of the isolate share the hint. */
  readonly hint: LeaderHint;
  /** What replicas have said of themselves, at most a second ago. All requests of the isolate share it. */
  readonly observations: ObservationCache;
  /** This is called with every answer of a replica to a probe. */
  readonly learn: (seen: Leadership) => void;
  readonly log: (event: Omit<LogEvent, "replica">) => void;
}

export interface Found extends Leadership {
  /** Only a minority of the replicas has answered, and no leader that can commit. */
  readonly minority?: true;
}

export interface ProbeOptions {
  readonly request_id: string;
  readonly timeout_ms: number;
  /** How long to wait for the others when a majority has answered and no active leader is among it. */
  readonly grace_ms: number;
  /** Tells the replicas that the leader has not answered, so that they ask it themselves, also if they are idle. */
  readonly doubt?: boolean;
}

/** The higher term wins. Within a term the leader itself wins, then a replica that names the leader. */
function better(a: Leadership, b: Leadership): boolean {
  if (a.term !== b.term) return a.term > b.term;
  return a.leads || (!b.leads && b.leader === undefined);
}

/**
 * Asks all replicas in parallel. Resolves as soon as a majority has answered and the leader of the highest term is among them, or
 * when all have answered or timed out. Undefined if no replica answered.
 */
export function probeLeader(
  group: Group,
  { grace_ms, ...options }: ProbeOptions,
): Promise<Found | undefined> {
  const majority = Math.floor(group.names.length / 2) + 1;
  return new Promise((resolve) => {
    let best: Leadership | undefined;
    let answered = 0;
    let asleep = 0;
    let finished = 0;
    const conclude = () => {
      // A single replica that is idle has just been restarted. Only a majority can say that the group is idle.
      const alone = best?.asleep === true && asleep < majority;
      const found = best && alone ? { ...best, asleep: false, ready: false } : best;
      // The names include learners, so a leader that can commit knows better.
      resolve(found && answered < majority && !found.ready ? { ...found, minority: true } : found);
    };
    for (const name of group.names) {
      void observeOnce(group.transport, name, "leadership", options).then((answer) => {
        finished += 1;
        if (answer.type === "answer") {
          answered += 1;
          const view = answer.value;
          if (view.asleep === true) asleep += 1;
          group.learn(view);
          if (best === undefined || better(view, best)) best = view;
        }
        const led = best?.leads === true && best.asleep !== true;
        if (finished === group.names.length || (answered >= majority && led)) conclude();
        else if (answered === majority) setTimeout(conclude, grace_ms);
      });
    }
  });
}
