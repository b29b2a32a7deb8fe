/** Asks the replicas which of them leads. */
import type { Leadership, ReplicaName } from "../../protocol/rpc.ts";
import type { LogEvent } from "../../telemetry/log.ts";
import type { ObservationCache } from "./observation-cache.ts";
import { observeOnce } from "./replica-request.ts";
import type { Transport } from "./transport.ts";

export interface LeaderHint {
  /** The last known leader. */
  leader: ReplicaName | undefined;
  /** The newest term that is known to have had a leader; 0 if none is known. */
  term: number;
}

export function knowLeader(hint: LeaderHint, leader: ReplicaName, term: number): void {
  hint.leader = leader;
  hint.term = Math.max(hint.term, term);
}

export interface Group {
  readonly names: readonly ReplicaName[];
  readonly transport: Transport;
  readonly leader_stickiness_ms: number;
  /** All requests of the isolate share the hint. */
  readonly hint: LeaderHint;
  /** What replicas have said of themselves, at most a second ago. All requests of the isolate share it. */
  readonly observations: ObservationCache;
  /** This is called with every answer of a replica to a probe. */
  readonly learn: (seen: Leadership) => void;
  readonly log: (event: Omit<LogEvent, "replica">) => void;
}

/** The higher term wins. Within a term the leader itself wins, then a replica that names the leader. */
function better(a: Leadership, b: Leadership): boolean {
  if (a.term !== b.term) return a.term > b.term;
  return a.leads || (!b.leads && b.leader === undefined);
}

/**
 * Asks all replicas in parallel. Resolves as soon as a majority has answered and the leader of the highest term is among them, or
 * when all have answered or timed out. Undefined if no replica answered.
 *
 * @param grace_ms how long to wait for the others when a majority has answered and none of it leads; by default `timeout_ms`
 */
export function probeLeader(
  group: Group,
  request_id: string,
  timeout_ms: number,
  grace_ms?: number,
): Promise<Leadership | undefined> {
  const majority = Math.floor(group.names.length / 2) + 1;
  return new Promise((resolve) => {
    let best: Leadership | undefined;
    let answered = 0;
    let asleep = 0;
    let finished = 0;
    const conclude = () => {
      // A single replica that is idle has just been restarted. Only a majority can say that the group is idle.
      const alone = best?.asleep === true && asleep < majority;
      resolve(best && alone ? { ...best, asleep: false, ready: false } : best);
    };
    for (const name of group.names) {
      const options = { request_id, timeout_ms };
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
        else if (answered === majority && grace_ms !== undefined) setTimeout(conclude, grace_ms);
      });
    }
  });
}
