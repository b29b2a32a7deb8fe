/**
 * Summarizes the cluster's health as a headline and an explanation. It rests on two values: whether the cluster is
 * available, and what concerns its queue (`concerns.ts`). For the first, the first condition that matches wins.
 */

import { availabilityOf, isCutOff, leaderOf, quorumOf, rejectsWrites } from "../../api/availability.ts";
import { type Blocker, blockersOf } from "../../api/blockers.ts";
import type { FindingCode } from "../../api/findings/finding.ts";
import type { Overview, ReplicaOverview } from "../../api/overview.ts";
import type { ClientError } from "../../client/index.ts";
import { concernOf, shownFindings } from "./concerns.ts";
import { clock, count, moment, plural, roughDuration, sentences } from "./format.ts";

export type Mood = "good" | "busy" | "idle" | "warning" | "bad";

export interface Verdict {
  readonly mood: Mood;
  readonly headline: string;
  readonly detail: string;
  /** The less urgent of the two values, unless there is nothing wrong with it. */
  readonly also?: Verdict;
}

/**
 * How long the cluster may be leaderless before we report a problem. An election usually takes less than a
 * second.
 */
const ELECTION_MS = 5_000;

const FATAL_PROBLEMS: ReadonlySet<string> = new Set([
  "misconfigured",
  "version-unknown",
  "replica-failed",
  "state-differs",
]);

/** The findings that a verdict about the cluster's availability already explains, unless it is a good one. */
const OF_REPLICAS: readonly FindingCode[] = [
  "no-fault-tolerance",
  "replica-down",
  "replica-silent",
  "state-differs",
];

/** What blocks the tasks of a token that can't see the others, or why that isn't known. */
export type OwnBlockers = readonly Blocker[] | "loading" | "failed";

const UNKNOWN: Readonly<Record<Extract<OwnBlockers, string>, Verdict>> = {
  loading: { mood: "busy", headline: "Loading your tasks", detail: "" },
  failed: { mood: "warning", headline: "Your tasks can't be loaded", detail: "Trying again." },
};

function names(replicas: readonly ReplicaOverview[]): string {
  return replicas.map(({ node_id }) => node_id).join(" and ");
}

function brokenReplica({ replicas }: Overview): Verdict | undefined {
  const found = replicas.find(({ problem }) => problem !== undefined && FATAL_PROBLEMS.has(problem));
  if (found === undefined) return undefined;
  return { mood: "bad", headline: `${found.node_id} cannot participate`, detail: found.detail ?? "" };
}

function bootstrapping(overview: Overview): Verdict | undefined {
  const { replicas } = overview;
  const waiting = replicas.filter(({ problem }) => problem === "not-founded");
  if (waiting.length < quorumOf(overview)) return undefined;
  const missing = replicas.filter((one) => !waiting.includes(one) && one.problem !== undefined);
  return {
    mood: "busy",
    headline: "Starting for the first time",
    detail:
      missing.length === 0
        ? "The replicas are looking for each other."
        : `The others are waiting for ${names(missing)}.`,
  };
}

function storageLost({ replicas }: Overview): Verdict | undefined {
  const lost = replicas.find(({ problem }) => problem === "storage-lost");
  return (
    lost && {
      mood: "bad",
      headline: `${lost.node_id} has lost its storage`,
      detail: `It cannot vote until it is replaced. It reports: ${lost.detail}`,
    }
  );
}

function storageDamaged({ replicas }: Overview): Verdict | undefined {
  const found = replicas.find(({ problem }) => problem === "storage-damaged");
  return (
    found && { mood: "bad", headline: `${found.node_id} has damaged storage`, detail: found.detail ?? "" }
  );
}

/**
 * Returns the availability of an idle cluster. It may still have failed replicas, or tasks that can't be assigned,
 * since neither keeps it awake.
 *
 * @param mayHaveWork Whether tasks are waiting, or the token can't tell.
 */
function idle(overview: Overview, mayHaveWork: boolean): Verdict | undefined {
  const { state } = availabilityOf(overview);
  if (state !== "idle" && !(state === "unknown" && overview.asleep)) return undefined;
  const { applied_at, replicas, degraded } = overview;
  const since =
    applied_at === undefined ? "" : ` since ${moment(Date.parse(applied_at), Date.parse(overview.now))}`;
  const detail = `Nothing ${mayHaveWork ? "has happened" : "to do"}${since}, so the cluster is asleep. The next request wakes it.`;
  const absent = replicas.filter((replica) => !("role" in replica));
  if (degraded !== undefined)
    return {
      mood: "warning",
      headline: `Idle, but ${degraded}`,
      detail: `${detail} It cannot tolerate another failure.`,
    };
  if (absent.length > 0)
    return {
      mood: "warning",
      headline: `Idle, but ${names(absent)} ${absent.length === 1 ? "does" : "do"} not participate`,
      detail: `${detail} ${tolerance(overview)}`.trim(),
    };
  return { mood: "idle", headline: "Idle", detail };
}

/** Handles a page served from a single replica's address, where the overview contains only that replica. */
function ownView({ replicas, voters = 1, leader }: Overview): Verdict | undefined {
  const [own, ...others] = replicas;
  if (own === undefined || others.length > 0) return undefined;
  const { node_id, detail } = own;
  if (own.problem === "replica-stopped")
    return { mood: "bad", headline: `${node_id} is stopped`, detail: detail ?? "" };
  if (!("role" in own) || voters === 1) return undefined;
  if (leader === undefined)
    return { mood: "bad", headline: `${node_id} cannot find a leader`, detail: detail ?? "" };
  return {
    mood: "good",
    headline: `${node_id} is participating`,
    detail: `This page shows only the view of ${node_id}. ${leader === node_id ? "It" : leader} is the leader.`,
  };
}

function leaderless(overview: Overview, leaderlessMs: number): Verdict | undefined {
  const availability = availabilityOf(overview);
  if (availability.state === "no-quorum") {
    const { usable, missing } = availability;
    const { replicas } = overview;
    const responding = replicas.filter((replica) => "role" in replica).length;
    const [are, until] =
      usable === responding
        ? ["are responding", missing === 1 ? "replica responds" : "replicas respond"]
        : ["can vote", missing === 1 ? "replica can" : "replicas can"];
    const cut = replicas.filter(isCutOff);
    const cause = cut.length === 0 ? "" : ` ${names(cut)} ${cut.length === 1 ? "is" : "are"} cut off.`;
    return {
      mood: "bad",
      headline: "No quorum",
      detail: `${usable} of ${replicas.length} replicas ${are}, so there is no leader.${cause} Nothing is lost, but nothing can be written until ${missing} more ${until}.${sourceNote(overview)}`,
    };
  }
  if (availability.state !== "no-leader") return undefined;
  if (leaderlessMs < ELECTION_MS)
    return { mood: "busy", headline: "Electing a leader", detail: "This usually takes less than a second." };
  return {
    mood: "bad",
    headline: "No quorum",
    detail: `The replicas are responding, but they have not elected a leader. Nothing is lost, but nothing can be written.${sourceNote(overview)}`,
  };
}

/** Notes which replica the data comes from, because without a quorum other replicas may have newer data. */
function sourceNote({ source, applied_index }: Overview): string {
  return source === undefined || applied_index === undefined
    ? ""
    : ` This page shows what ${source} knows, up to log entry ${count(applied_index)}.`;
}

function fragile({ degraded }: Overview): Verdict | undefined {
  if (degraded === undefined) return undefined;
  return {
    mood: "warning",
    headline: "Available, but cannot tolerate another failure",
    detail: sentences([degraded]),
  };
}

/** Says how many more replicas may fail. */
function tolerance(overview: Overview): string {
  const availability = availabilityOf(overview);
  if (!("tolerated" in availability)) return "";
  const { tolerated } = availability;
  const { replicas, voters = replicas.length } = overview;
  if (voters === 1) return "There is only one replica, so the cluster cannot tolerate a failure.";
  const fail = tolerated === 1 ? "fails" : "fail";
  return tolerated < Math.floor((voters - 1) / 2)
    ? `The cluster still works if ${plural(tolerated, "more replica")} ${fail}.`
    : `The cluster still works if ${tolerated} of ${voters} replicas ${fail}.`;
}

function replicaDown(overview: Overview): Verdict | undefined {
  const down = overview.findings.filter(({ code }) => code === "replica-down").map(({ title }) => title);
  if (down.length === 0) return undefined;
  return { mood: "warning", headline: down.join(", and "), detail: tolerance(overview) };
}

function healthy(overview: Overview): Verdict | undefined {
  if (availabilityOf(overview).state !== "available") return undefined;
  const { now, leader_since } = overview;
  const leader = leaderOf(overview);
  const leads =
    leader_since === undefined
      ? "is the leader"
      : `has been the leader for ${roughDuration(Date.parse(now) - Date.parse(leader_since))}`;
  const who = leader === undefined ? "The next write elects a leader" : `${leader} ${leads}`;
  return { mood: "good", headline: "Healthy", detail: `${who}. ${tolerance(overview)}` };
}

interface Seen {
  readonly overview: Overview;
  readonly at: number;
}

type Failure = Pick<ClientError, "code" | "status" | "message">;

/** Describes a failed refresh, and notes how old the displayed state is. */
function refreshFailed({ code, status, message }: Failure, seen: Seen | undefined): Verdict {
  const old = seen === undefined ? "" : ` This is the state as of ${clock(seen.at)}.`;
  if (code === "rate-limited")
    return {
      mood: "warning",
      headline: "Too many requests",
      detail: `The server is rate-limiting this page, so it refreshes less often.${old}`,
    };
  if (code === "no-leader")
    return {
      mood: "bad",
      headline: "No quorum",
      detail: `This token can't be checked without one. To see the replicas, sign in with an operator token from TROIKA_TOKENS.${old}`,
    };
  if (status === 0)
    return {
      mood: "bad",
      headline: "No connection",
      detail: `The server is not responding.${old} Trying again.`,
    };
  return {
    mood: "bad",
    headline: "The server reports an error",
    detail: `${sentences([message])}${old}`,
  };
}

/**
 * Returns the health summary to display.
 *
 * @param seen The latest overview, and when it arrived.
 * @param failure The error from the last refresh, if it failed.
 * @param leaderless_ms How long the cluster has been without a leader, as observed by this page.
 * @param own What blocks the token's own tasks, if it can't see the others.
 */
export function verdictOf(
  seen: Seen | undefined,
  {
    failure,
    leaderless_ms,
    own,
  }: {
    readonly failure: Failure | undefined;
    readonly leaderless_ms: number;
    readonly own?: OwnBlockers | undefined;
  },
): Verdict {
  if (failure !== undefined) return refreshFailed(failure, seen);
  if (seen === undefined) return { mood: "idle", headline: "Connecting", detail: "" };
  const { overview } = seen;
  const availability = brokenReplica(overview) ??
    bootstrapping(overview) ??
    storageLost(overview) ??
    storageDamaged(overview) ??
    idle(overview, own !== undefined || blockersOf(overview).length > 0) ??
    ownView(overview) ??
    leaderless(overview, leaderless_ms) ??
    fragile(overview) ??
    replicaDown(overview) ??
    healthy(overview) ?? {
      mood: "warning",
      headline: "Health unknown",
      detail: "Not all replicas have reported.",
    };
  // While nothing can be written, the queue's state may be outdated, and nobody could act on it.
  if (rejectsWrites(availabilityOf(overview))) return availability;
  const isFine = availability.mood === "good" || availability.mood === "idle";
  const findings = shownFindings(overview, typeof own === "object" ? own : []);
  const concern =
    concernOf(findings.filter(({ code }) => isFine || !OF_REPLICAS.includes(code))) ??
    (isFine && typeof own === "string" ? UNKNOWN[own] : undefined);
  if (concern === undefined) return availability;
  if (isFine && availabilityOf(overview).state !== "unknown") return concern;
  const isWorse = isFine || (concern.mood === "bad" && availability.mood !== "bad");
  return isWorse ? { ...concern, also: availability } : { ...availability, also: concern };
}
