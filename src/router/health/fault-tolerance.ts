/**
 * Computes how many more replica failures the cluster can tolerate. A leader takes a few seconds to notice a
 * failure, and an idle leader never does, so we also check which replicas respond to the router.
 */
import { isCutOff, usableVoters } from "../../api/availability.ts";
import type { Finding, FindingCode } from "../../api/findings/finding.ts";
import type { Overview, ReplicaOverview } from "../../api/overview.ts";

/** We report a follower that hasn't heard from the leader for this long. */
const SILENT_MS = 5_000;

export interface GroupView extends Pick<Overview, "asleep" | "voters" | "quorum" | "failures_tolerated_now"> {
  /** What the most up-to-date replica reports. */
  readonly findings: readonly Finding[];
  /** One entry per member. */
  readonly replicas: readonly ReplicaOverview[];
  /** Number of replicas in the configuration of the deployment. */
  readonly configured: number;
}

export type FaultTolerance = Pick<Overview, "failures_tolerated_now" | "degraded">;

export function faultToleranceOf(view: GroupView): FaultTolerance {
  const failuresToleratedNow = toleratedNow(view);
  // An intentional single-server setup isn't degraded. We also check the voter count, because after a single
  // server grows into a cluster, its original host is still configured for one replica.
  const suffices = failuresToleratedNow !== 0 || (view.configured === 1 && (view.voters ?? 1) < 3);
  return {
    failures_tolerated_now: failuresToleratedNow,
    degraded: suffices ? undefined : degradedReason(view),
  };
}

function toleratedNow({ asleep, quorum, failures_tolerated_now, replicas }: GroupView): number | undefined {
  if (quorum === undefined) return undefined;
  const spare = usableVoters(replicas).length - quorum;
  // Ignore an idle leader's figure, which hasn't been updated since the last request.
  if (asleep || spare < 0) return spare;
  return failures_tolerated_now === undefined ? undefined : Math.min(spare, failures_tolerated_now);
}

const ABSENT: Readonly<Record<string, readonly [one: string, several: string]>> = {
  "replica-stopped": ["is stopped", "are stopped"],
  "replica-unreachable": ["is not responding", "are not responding"],
  "storage-damaged": ["has damaged storage", "have damaged storage"],
  "storage-lost": ["has lost its storage: replace it", "have lost their storage: replace them"],
};

/** The findings that can be why a replica that responds doesn't count toward the quorum. */
const CAUSES: readonly FindingCode[] = [
  "replica-silent",
  "replica-stalled",
  "state-differs",
  "membership-changing",
];

/** Explains why the cluster can't tolerate another failure, and how to fix that. */
function degradedReason({ replicas, voters = replicas.length, configured, findings }: GroupView): string {
  const absent = replicas.filter((replica) => !("role" in replica));
  if (absent.length > 0) {
    const [first, ...others] = new Set(absent.map(({ problem = "" }) => problem));
    const words = (others.length === 0 && ABSENT[first ?? ""]) || ["is unavailable", "are unavailable"];
    return `${names(absent)} ${words[absent.length === 1 ? 0 : 1]}`;
  }
  const learners = replicas.filter((replica) => "role" in replica && replica.role === "learner");
  if (learners.length > 0)
    return `${names(learners)} ${learners.length === 1 ? "is a learner: promote it" : "are learners: promote them"}`;
  if (voters === 1 && replicas.some((replica) => "role" in replica && URL.canParse(replica.address ?? "")))
    return `only 1 of ${configured} hosts is left. Add hosts, or make it a single server: see docs/reference/hosts.md#shrink-to-one-host`;
  if (voters < configured) return `${voters} of ${configured} replicas are members: add another one`;
  for (const replica of replicas) {
    if (!("role" in replica)) continue;
    if (replica.role === "candidate") return `${replica.node_id} cannot find a leader`;
    const silentMs = replica.heard_ms_ago ?? 0;
    if (!replica.asleep && silentMs >= SILENT_MS)
      return `${replica.node_id} has not heard from the leader for ${Math.round(silentMs / 1_000)} s`;
  }
  const cutOff = replicas.filter(isCutOff);
  if (cutOff.length > 0)
    return `${names(cutOff)} ${cutOff.length === 1 ? "is" : "are"} cut off from the other replicas`;
  return findings.find(({ code }) => CAUSES.includes(code))?.title ?? "a replica has not caught up yet";
}

function names(replicas: readonly ReplicaOverview[]): string {
  return replicas.map(({ node_id }) => node_id).join(" and ");
}
