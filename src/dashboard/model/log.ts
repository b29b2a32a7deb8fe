/** Turns cluster events into readable log lines. */

import { endingOf } from "../../api/attempt-text.ts";
import { isCutOff, leaderOf } from "../../api/availability.ts";
import type { Overview } from "../../api/overview.ts";
import { statusesIn, type TaskStatus } from "../../state-machine/task-status.ts";
import { writeExactJson } from "../../util/exact-numbers.ts";
import { abbreviate } from "./format.ts";

/** A segment of a log line: either plain text, or a link to a task or worker. */
export type Segment = string | { readonly task: string } | { readonly prover: string };

export interface LogLine {
  /**
   * The event's position in the log. Undefined for a replica's local observations, which aren't replicated.
   */
  readonly id: string | undefined;
  /** A Critical event's sequence number. */
  readonly seq?: number | undefined;
  readonly at: string | undefined;
  /** The name of a system event, such as `task.completed`, or the kind of a client event. */
  readonly name: string;
  readonly words: readonly Segment[];
  readonly json: Readonly<Record<string, unknown>>;
}

/** The categories for filtering system events, keyed by the prefix of the event name. */
export const subjects = {
  task: "Tasks",
  circuit: "Circuits",
  worker: "Workers",
  replica: "Replicas",
  operation: "Operations",
} as const;
export type Subject = keyof typeof subjects;

export function subjectOf(name: string): Subject {
  const [first = ""] = name.split(".");
  return Object.hasOwn(subjects, first) ? (first as Subject) : "replica";
}

type Body = Readonly<Record<string, unknown>>;
type Formatter = (body: Body) => readonly Segment[];

/**
 * Explains why the last attempt ended. Events from older state machine versions don't include this
 * information.
 */
function failureReason({ last_worker_id, last_outcome, error_code }: Body): readonly Segment[] {
  if (last_worker_id === undefined) return [];
  const how =
    error_code === undefined
      ? (endingOf(`${last_outcome}`)?.words ?? last_outcome)
      : `reported “${error_code}”`;
  return [": ", { prover: `${last_worker_id}` }, ` ${how}`];
}

const formatters: Readonly<Record<`task.${TaskStatus}`, Formatter> & Record<string, Formatter>> = {
  "task.created": ({ task_id, circuit }) => [{ task: `${task_id}` }, ` was submitted for ${circuit}`],
  "task.blocked": ({ task_id }) => [{ task: `${task_id}` }, " is waiting for its parents"],
  "task.scheduled": ({ task_id }) => [{ task: `${task_id}` }, " is scheduled for later"],
  "task.pending": (body) => [{ task: `${body.task_id}` }, " is back in the queue", ...failureReason(body)],
  "task.assigned": ({ task_id, worker_id, attempt }) => [
    { prover: `${worker_id}` },
    " got ",
    { task: `${task_id}` },
    attempt === 1 ? "" : `, attempt ${attempt}`,
  ],
  // This is the attempt's first heartbeat, which doesn't mean that a prefetched task has started. It is also
  // emitted when a lost worker comes back and resumes its attempt.
  "task.in_progress": ({ task_id, worker_id }) => [
    { prover: `${worker_id}` },
    " acknowledged ",
    { task: `${task_id}` },
  ],
  "task.completed": ({ task_id, worker_id, verified }) =>
    worker_id === undefined
      ? [{ task: `${task_id}` }, " was completed"]
      : [
          { prover: `${worker_id}` },
          " completed ",
          { task: `${task_id}` },
          ...(verified === false ? [", not verified"] : []),
        ],
  "task.failed": (body) => [{ task: `${body.task_id}` }, " failed", ...failureReason(body)],
  "task.cancelled": ({ task_id }) => [{ task: `${task_id}` }, " was cancelled"],
  "task.deleted": ({ task_id, circuit }) => [`The ${circuit} task ${abbreviate(`${task_id}`)} was deleted`],
  "circuit.paused": ({ circuit }) => [`The circuit ${circuit} was paused`],
  "circuit.resumed": ({ circuit }) => [`The circuit ${circuit} was resumed`],
  "task.expired": ({ task_id }) => [{ task: `${task_id}` }, " missed its deadline"],
  "worker.registered": ({ worker_id }) => [{ prover: `${worker_id}` }, " connected"],
  "worker.active": ({ worker_id }) => [{ prover: `${worker_id}` }, " is responding again"],
  "worker.suspect": ({ worker_id }) => [{ prover: `${worker_id}` }, " is silent"],
  "worker.dead": ({ worker_id }) => [{ prover: `${worker_id}` }, " was lost"],
  "worker.draining": ({ worker_id }) => [{ prover: `${worker_id}` }, " is no longer accepting tasks"],
  "worker.paused": ({ worker_id, failures }) => [
    { prover: `${worker_id}` },
    ` is paused after ${failures} failures`,
  ],
  "worker.removed": ({ worker_id }) => [`${worker_id} was removed`],
  "operation.committed": ({ operation_id }) => [`Operation ${operation_id} was committed`],
  "member.joined": ({ node_id }) => [`${node_id} is participating`],
  "member.promoted": ({ node_id }) => [`${node_id} became a voter`],
  "member.removed": ({ node_id }) => [`${node_id} was removed from the cluster`],
  "leader.elected": ({ leader_id, term }) => [`${leader_id} is the leader, term ${term}`],
  "raft.leader_elected": ({ leader_id, term }) => [`${leader_id} is the leader, term ${term}`],
  "raft.leader_lost": ({ leader_id }) => [`${leader_id} is no longer the leader`],
  "raft.leader_found": () => ["The cluster has a leader again"],
  "partition.detected": ({ node_id, lost_quorum }) => [
    `${node_id} ${lost_quorum ? "lost its quorum" : "stopped responding"}`,
  ],
  "partition.recovered": ({ node_id }) => [`${node_id} is in contact again`],
  "log.compacted": ({ entries_removed }) => [
    `${entries_removed} log entries were compacted into a checkpoint`,
  ],
};

/** Maps events to the status whose icon appears next to them. Events that aren't listed have no icon. */
const states: Readonly<Record<string, string>> = {
  ...Object.fromEntries(statusesIn("ended").map((status) => [`task.${status}`, status])),
  "circuit.paused": "paused",
  "worker.suspect": "suspect",
  "worker.dead": "dead",
  "worker.paused": "paused",
  "leader.elected": "leader",
  "raft.leader_elected": "leader",
  "raft.leader_lost": "suspect",
  "partition.detected": "suspect",
};

/** Returns the status to display next to an event, if any. */
export function stateAfter(name: string): string | undefined {
  return states[name];
}

/**
 * Converts an event to a log line.
 *
 * @param event The event in the API's format: `{System: {name: body}}`, `{Critical: {Kind: body}}` or
 *   `{Ephemeral: …}`.
 */
export function logLine(
  event: Readonly<Record<string, unknown>>,
  { id, seq, at }: Partial<Pick<LogLine, "id" | "seq" | "at">> = {},
): LogLine {
  const [[type, content] = ["", {}]] = Object.entries(event);
  const [[name, body] = [type, {}]] = Object.entries(content as Readonly<Record<string, Body>>);
  const words = type === "System" ? formatters[name]?.(body) : undefined;
  const brief = writeExactJson(body);
  return {
    id,
    seq,
    at,
    name,
    words: words ?? [`${name} `, brief.length > 120 ? `${brief.slice(0, 120)}…` : brief],
    json: event,
  };
}

/**
 * Filters out locally observed elections that have since been recorded in the log, so that they don't appear
 * twice.
 */
export function notRecorded<Line extends LogLine>(
  observed: readonly Line[],
  recorded: readonly LogLine[],
): readonly Line[] {
  const elections = new Set(
    recorded.flatMap(({ name, words }) => (name === "leader.elected" ? words.join("") : [])),
  );
  return observed.filter(
    ({ name, words }) => name !== "raft.leader_elected" || !elections.has(words.join("")),
  );
}

/** Returns the body of a system event's line. */
function bodyOf({ name, json }: LogLine): Body {
  return (json.System as Readonly<Record<string, Body>>)[name] ?? {};
}

function isInContact(nodeId: unknown, { replicas, unresponsive = {} }: Overview): boolean {
  return replicas.some(
    (replica) =>
      replica.node_id === nodeId &&
      "role" in replica &&
      replica.partition_state !== "partitioned" &&
      !isCutOff(replica) &&
      !Object.hasOwn(unresponsive, replica.node_id),
  );
}

/**
 * Returns a line for each observed outage that the overview shows to be over. The stream often misses a recovery,
 * because only one replica reports it, and only if it still has the same role.
 *
 * @param observed The lines so far, newest first.
 */
export function recoveries(observed: readonly LogLine[], overview: Overview): readonly LogLine[] {
  if (leaderOf(overview) === undefined) return [];
  const { now } = overview;
  const latest = new Map<unknown, LogLine>();
  for (const line of observed.toReversed()) {
    if (line.name.startsWith("partition.")) latest.set(bodyOf(line).node_id, line);
    if (line.name === "raft.leader_lost" || line.name === "raft.leader_found") latest.set("leader", line);
  }
  return [...latest].flatMap(([nodeId, { name, at = now }]) => {
    if (at >= now) return [];
    if (name === "raft.leader_lost") return logLine({ System: { "raft.leader_found": {} } }, { at: now });
    return name === "partition.detected" && isInContact(nodeId, overview)
      ? logLine({ System: { "partition.recovered": { node_id: nodeId } } }, { at: now })
      : [];
  });
}

/** Merges observed lines into the stored ones by time. Both lists are newest first, and keep their order. */
export function merged(observed: readonly LogLine[], stored: readonly LogLine[]): readonly LogLine[] {
  const rest = [...observed];
  const lines = stored.flatMap((line) => {
    const older = rest.findIndex(({ at = "" }) => at < (line.at ?? ""));
    return [...rest.splice(0, older < 0 ? rest.length : older), line];
  });
  return [...lines, ...rest];
}

/** Returns the `after` cursor that makes a listing start at the event `id`. */
export function positionBefore(id: string): string {
  const [index = 0, nth] = id.split(".").map(Number);
  if (nth === undefined) return String(index - 1);
  return nth > 0 ? `${index}.${nth - 1}` : `${Math.max(0, index - 1)}.999999999`;
}

interface Part<Item> {
  /** The items, with the oldest first. */
  readonly items: readonly Item[];
  /** Whether the list begins with the oldest stored item. */
  readonly whole: boolean;
}

/** The most recent items of a list that the API only returns oldest first. */
export interface Newest<Item> {
  /** The items, with the newest first. */
  readonly items: readonly Item[];
  readonly whole: boolean;
}

/**
 * Finds the most recent items by reading progressively longer tails of the log until there are enough.
 *
 * @param lastIndex The log's last index.
 * @param readAfter Reads all items after a log index.
 */
export async function newest<Item>(
  wanted: number,
  lastIndex: number,
  readAfter: (index: number) => Promise<Part<Item>>,
): Promise<Newest<Item>> {
  for (let entries = 2 * wanted; ; entries *= 8) {
    const { items, whole } = await readAfter(Math.max(0, lastIndex - entries));
    if (items.length >= wanted || whole)
      return { items: items.slice(-wanted).reverse(), whole: whole && items.length <= wanted };
  }
}
