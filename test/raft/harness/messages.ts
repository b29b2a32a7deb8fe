/** Builds messages for tests. */
import type {
  AppendOutcome,
  AppendRequest,
  AppendResponse,
  Configuration,
  Heartbeat,
  HeartbeatResponse,
  LogPosition,
  Message,
  PreVoteRequest,
  PreVoteResponse,
  SnapshotOffer,
  TimeoutNow,
  VoteRequest,
  VoteResponse,
} from "../../../src/raft/index.ts";
import type { TestEntry } from "./disk.ts";

/** The header fields that every message has: sender, receiver and term. */
export type MessageHeader = readonly [from: string, to: string, term: number];

export function at(term: number, index: number): LogPosition {
  return { term, index };
}

export function preVote([from, to, term]: MessageHeader, lastLog: LogPosition): PreVoteRequest {
  return { type: "pre-vote-request", from, to, term, lastLog };
}

export function preVoteResponse([from, to, term]: MessageHeader, granted: boolean): PreVoteResponse {
  return { type: "pre-vote-response", from, to, term, granted };
}

export function vote([from, to, term]: MessageHeader, lastLog: LogPosition, transfer = false): VoteRequest {
  return { type: "vote-request", from, to, term, lastLog, transfer };
}

export function voteResponse([from, to, term]: MessageHeader, granted: boolean): VoteResponse {
  return { type: "vote-response", from, to, term, granted };
}

export function append(
  [from, to, term]: MessageHeader,
  previous: LogPosition,
  entries: readonly TestEntry[] = [],
  { commit = 0, round = 0 } = {},
): AppendRequest<string> {
  return { type: "append-request", from, to, term, previous, entries, commit, round };
}

export function matched([from, to, term]: MessageHeader, through: number, round = 0): AppendResponse {
  return { type: "append-response", from, to, term, outcome: { type: "matched", through }, round };
}

export function conflict([from, to, term]: MessageHeader, index: number, hint: LogPosition): AppendResponse {
  return {
    type: "append-response",
    from,
    to,
    term,
    outcome: { type: "conflict", at: index, hint },
    round: 0,
  };
}

export function heartbeat([from, to, term]: MessageHeader, { commit = 0, round = 0 } = {}): Heartbeat {
  return { type: "heartbeat", from, to, term, commit, round, quiesce: false };
}

export function heartbeatResponse([from, to, term]: MessageHeader, round = 0): HeartbeatResponse {
  return { type: "heartbeat-response", from, to, term, round, quiesced: false };
}

export function offer(
  [from, to, term]: MessageHeader,
  last: LogPosition,
  { configuration = OFFERED, round = 0 }: { configuration?: Configuration; round?: number } = {},
): SnapshotOffer {
  const snapshot = { last: { ...last, time: 0 }, configuration, handle: `${from}-${last.index}` };
  return { type: "snapshot-offer", from, to, term, snapshot, round };
}

const OFFERED: Configuration = { type: "stable", voters: ["a", "b", "c"], learners: [] };

export function timeoutNow([from, to, term]: MessageHeader, expected: LogPosition): TimeoutNow {
  return { type: "timeout-now", from, to, term, expected };
}

/** Filters messages by type. */
export function only<T extends Message<string>["type"]>(
  sent: readonly Message<string>[],
  type: T,
): Extract<Message<string>, { type: T }>[] {
  return sent.filter((message): message is Extract<Message<string>, { type: T }> => message.type === type);
}

/** The outcomes of all append responses. */
export function outcomes(sent: readonly Message<string>[]): AppendOutcome[] {
  return only(sent, "append-response").map(({ outcome }) => outcome);
}
